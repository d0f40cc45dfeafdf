//! `#[derive(View)]`. The crate `quorate-views` describes the attributes.

mod attributes;

use heck::{ToLowerCamelCase, ToSnakeCase};
use proc_macro2::TokenStream;
use quote::{format_ident, quote};
use syn::ext::IdentExt;
use syn::{Data, DataEnum, DeriveInput, Error, Fields, Ident, Result, Type};

use crate::attributes::{Attributes, Mode};

#[proc_macro_derive(View, attributes(view))]
pub fn derive_view(input: proc_macro::TokenStream) -> proc_macro::TokenStream {
    let input = syn::parse_macro_input!(input as DeriveInput);
    expand(&input).unwrap_or_else(Error::into_compile_error).into()
}

/// The code that writes and reads the fields of one struct or variant.
struct Shape {
    /// Binds each field to a variable.
    pattern: TokenStream,
    /// Writes those variables to `object`.
    write: TokenStream,
    /// Builds the value from `object`.
    read: TokenStream,
    /// Whether `name` is one of the fields.
    has_field: TokenStream,
}

fn expand(input: &DeriveInput) -> Result<TokenStream> {
    let attributes = Attributes::parse(&input.attrs)?;
    match (&input.data, attributes.tag) {
        (Data::Struct(data), _) => {
            let Shape { pattern, write, read, has_field } = shape(&quote!(Self), &data.fields)?;
            Ok(object_view(input, &quote!(let #pattern = self; #write), &quote!(Ok(#read)), &has_field))
        }
        (Data::Enum(data), Some(tag)) => tagged_enum(input, data, &tag),
        (Data::Enum(data), None) => string_enum(&input.ident, data),
        (Data::Union(_), _) => Err(Error::new_spanned(&input.ident, "a view is a struct or an enum")),
    }
}

fn shape(path: &TokenStream, fields: &Fields) -> Result<Shape> {
    let (mut bindings, mut writes, mut reads, mut known) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for (index, (field, member)) in fields.iter().zip(fields.members()).enumerate() {
        let attributes = Attributes::parse(&field.attrs)?;
        let own_name = field.ident.as_ref().map(|ident| ident.unraw().to_string().to_lower_camel_case());
        let mode = if own_name.is_some() { attributes.mode } else { Mode::Flatten };
        let name = attributes.rename.or(own_name);
        let variable = format_ident!("field_{index}");
        let of_type: &Type = &field.ty;
        bindings.push(quote!(#member: #variable));
        writes.push(match mode {
            Mode::Required | Mode::Default => quote!(object.set(#name, ::quorate_views::View::into_json(#variable));),
            Mode::Optional => quote!(::quorate_views::derived::write_optional(object, #name, #variable);),
            Mode::Flatten | Mode::Rest => quote!(::quorate_views::Fields::write_fields(#variable, object);),
            Mode::Skip => quote!(let _ = #variable;),
        });
        reads.push(match mode {
            Mode::Required => quote!(#member: ::quorate_views::derived::required(object, #name)?),
            Mode::Default | Mode::Optional => quote!(#member: ::quorate_views::derived::or_default(object, #name)?),
            Mode::Flatten => quote!(#member: ::quorate_views::Fields::read_fields(object)?),
            Mode::Rest => quote!(#member: ::quorate_views::derived::unknown_fields::<Self>(object)),
            Mode::Skip => quote!(#member: Default::default()),
        });
        known.push(match mode {
            Mode::Required | Mode::Default | Mode::Optional => quote!(name == #name),
            Mode::Flatten => quote!(<#of_type as ::quorate_views::Fields>::has_field(name)),
            Mode::Rest | Mode::Skip => quote!(false),
        });
    }
    Ok(Shape {
        pattern: quote!(#path { #(#bindings),* }),
        write: quote!(#(#writes)*),
        read: quote!(#path { #(#reads),* }),
        has_field: quote!(false #(|| #known)*),
    })
}

fn object_view(input: &DeriveInput, write: &TokenStream, read: &TokenStream, has_field: &TokenStream) -> TokenStream {
    let ident = &input.ident;
    let (impl_generics, type_generics, where_clause) = input.generics.split_for_impl();
    quote! {
        #[automatically_derived]
        impl #impl_generics ::quorate_views::Fields for #ident #type_generics #where_clause {
            fn write_fields(self, object: &mut ::quorate_views::derived::Object) { #write }
            fn read_fields(object: &::quorate_views::derived::Object) -> Result<Self, ::quorate_views::Mismatch> { #read }
            fn has_field(name: &str) -> bool { #has_field }
        }
        #[automatically_derived]
        impl #impl_generics ::quorate_views::View for #ident #type_generics #where_clause {
            fn into_json(self) -> ::quorate_views::derived::Value { ::quorate_views::Fields::into_object(self).into() }
            fn from_json(json: &::quorate_views::derived::Value) -> Result<Self, ::quorate_views::Mismatch> {
                ::quorate_views::Fields::read_fields(::quorate_views::derived::object(json)?)
            }
        }
    }
}

fn tagged_enum(input: &DeriveInput, data: &DataEnum, tag: &str) -> Result<TokenStream> {
    let (mut writes, mut reads, mut known) = (Vec::new(), Vec::new(), Vec::new());
    let mut unknown = quote!(Err(::quorate_views::Mismatch::expected("a known name").within(#tag)));
    for variant in &data.variants {
        let (ident, attributes) = (&variant.ident, Attributes::parse(&variant.attrs)?);
        let name = attributes.rename.unwrap_or_else(|| ident.to_string().to_snake_case());
        let Shape { pattern, write, read, has_field } = shape(&quote!(Self::#ident), &variant.fields)?;
        known.push(has_field);
        if attributes.is_other {
            writes.push(quote!(#pattern => { #write }));
            unknown = quote!(Ok(#read));
        } else {
            writes.push(quote!(#pattern => { object.set(#tag, #name); #write }));
            reads.push(quote!(#name => Ok(#read),));
        }
    }
    let write = quote!(match self { #(#writes)* });
    let read = quote!(match &*::quorate_views::derived::required::<String>(object, #tag)? { #(#reads)* _ => #unknown });
    Ok(object_view(input, &write, &read, &quote!(name == #tag #(|| #known)*)))
}

fn string_enum(enum_ident: &Ident, data: &DataEnum) -> Result<TokenStream> {
    let (mut writes, mut reads) = (Vec::new(), Vec::new());
    let mut unknown = quote!(Err(::quorate_views::Mismatch::expected("a known name")));
    let mut lifetime = quote!('static);
    for variant in &data.variants {
        let (ident, attributes) = (&variant.ident, Attributes::parse(&variant.attrs)?);
        let name = attributes.rename.unwrap_or_else(|| ident.to_string().to_snake_case());
        if attributes.is_other {
            writes.push(quote!(Self::#ident(name) => name,));
            unknown = quote!(Ok(Self::#ident(name.to_owned())));
            lifetime = quote!();
        } else {
            writes.push(quote!(Self::#ident => #name,));
            reads.push(quote!(#name => Ok(Self::#ident),));
        }
    }
    Ok(quote! {
        impl #enum_ident {
            /// Its name in JSON.
            pub fn as_str(&self) -> &#lifetime str { match self { #(#writes)* } }
        }
        #[automatically_derived]
        impl ::quorate_views::View for #enum_ident {
            fn into_json(self) -> ::quorate_views::derived::Value { self.as_str().into() }
            fn from_json(json: &::quorate_views::derived::Value) -> Result<Self, ::quorate_views::Mismatch> {
                let name = json.as_str().ok_or_else(|| ::quorate_views::Mismatch::expected("a string"))?;
                match name { #(#reads)* _ => #unknown }
            }
        }
    })
}
