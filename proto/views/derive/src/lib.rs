//! `#[derive(View)]`. The crate `quorate-views` describes the attributes.

mod attributes;

use heck::{ToLowerCamelCase, ToShoutySnakeCase, ToSnakeCase};
use proc_macro2::TokenStream;
use quote::{format_ident, quote};
use syn::ext::IdentExt;
use syn::{Data, DataEnum, DeriveInput, Error, Fields, Ident, Result, Type};

use crate::attributes::{Attributes, Mode};

#[proc_macro_derive(View, attributes(view))]
pub fn derive_view(input: proc_macro::TokenStream) -> proc_macro::TokenStream {
    let mut input = syn::parse_macro_input!(input as DeriveInput);
    for parameter in input.generics.type_params_mut() {
        parameter.bounds.push(syn::parse_quote!(::quorate_views::View));
    }
    expand(&input).unwrap_or_else(Error::into_compile_error).into()
}

/// The code that writes and reads the fields of one struct or variant.
struct Shape {
    /// Binds each field to a variable.
    pattern: TokenStream,
    /// The code that writes the pattern's variables to `object`.
    write: TokenStream,
    /// Builds the value from `object`.
    read: TokenStream,
    /// The code that reads the fields, and never fails.
    read_lenient: TokenStream,
    /// Whether `name` is one of the fields.
    has_field: TokenStream,
    /// Declares a constant with the key of each field.
    keys: TokenStream,
}

fn expand(input: &DeriveInput) -> Result<TokenStream> {
    let attributes = Attributes::parse(&input.attrs)?;
    let ident = &input.ident;
    match (&input.data, &attributes.tag) {
        (Data::Struct(data), _) => {
            let Shape { pattern, write, read, read_lenient, has_field, keys } =
                shape(&quote!(Self), &data.fields, &attributes)?;
            let read_lenient = attributes.is_lenient.then_some(&read_lenient);
            let view =
                object_view(input, &quote!(let #pattern = self; #write), &quote!(Ok(#read)), read_lenient, &has_field);
            let keys = attributes.has_keys.then(|| quote!(impl #ident { #keys }));
            Ok(quote!(#view #keys))
        }
        (Data::Enum(data), Some(tag)) => tagged_enum(input, data, tag, attributes.is_lenient),
        (Data::Enum(data), None) => string_enum(ident, data),
        (Data::Union(_), _) => Err(Error::new_spanned(ident, "a view is a struct or an enum")),
    }
}

/// `outer` has the attributes of the struct or variant.
fn shape(path: &TokenStream, fields: &Fields, outer: &Attributes) -> Result<Shape> {
    let (mut bindings, mut writes, mut reads, mut known) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    let (mut lenient_reads, mut keys) = (Vec::new(), Vec::new());
    for (index, (field, member)) in fields.iter().zip(fields.members()).enumerate() {
        let attributes = Attributes::parse(&field.attrs)?;
        let own_name = field.ident.as_ref().map(|ident| ident.unraw().to_string());
        let mode = if own_name.is_some() { attributes.mode.or(outer.mode) } else { Some(Mode::Flatten) };
        let mode = mode.unwrap_or(Mode::Required);
        let own_name = own_name.unwrap_or_default();
        let constant = own_name.to_shouty_snake_case();
        let name =
            attributes.rename.unwrap_or(if outer.is_snake_case { own_name } else { own_name.to_lower_camel_case() });
        let variable = format_ident!("field_{index}");
        let of_type: &Type = &field.ty;
        bindings.push(quote!(#member: #variable));
        writes.push(match mode {
            Mode::Required | Mode::Default => {
                quote!(object.set_static(#name, ::quorate_views::View::into_json(#variable));)
            }
            Mode::Optional => quote!(::quorate_views::derived::write_optional(object, #name, #variable);),
            Mode::Flatten | Mode::Rest => quote!(::quorate_views::Fields::write_fields(#variable, object);),
            Mode::Skip => quote!(let _ = #variable;),
        });
        let read = match mode {
            Mode::Required => quote!(#member: ::quorate_views::derived::required(object, #name)?),
            Mode::Default | Mode::Optional => quote!(#member: ::quorate_views::derived::or_default(object, #name)?),
            Mode::Flatten => quote!(#member: ::quorate_views::Fields::read_fields(object)?),
            Mode::Rest => quote!(#member: ::quorate_views::derived::unknown_fields::<Self>(object)),
            Mode::Skip => quote!(#member: Default::default()),
        };
        match mode {
            Mode::Required | Mode::Default | Mode::Optional => {
                let constant = format_ident!("{constant}");
                keys.push(quote!(pub const #constant: &'static str = #name;));
                known.push(quote!(name == #name));
                lenient_reads.push(quote!(#member: ::quorate_views::derived::lenient(object, #name)));
            }
            Mode::Flatten => {
                known.push(quote!(<#of_type as ::quorate_views::Fields>::has_field(name)));
                lenient_reads.push(quote!(#member: ::quorate_views::Lenient::read_lenient(object)));
            }
            Mode::Rest | Mode::Skip => lenient_reads.push(read.clone()),
        }
        reads.push(read);
    }
    Ok(Shape {
        pattern: quote!(#path { #(#bindings),* }),
        write: quote!(#(#writes)*),
        read: quote!(#path { #(#reads),* }),
        read_lenient: quote!(#path { #(#lenient_reads),* }),
        has_field: quote!(false #(|| #known)*),
        keys: quote!(#(#keys)*),
    })
}

fn object_view(
    input: &DeriveInput,
    write: &TokenStream,
    read: &TokenStream,
    read_lenient: Option<&TokenStream>,
    has_field: &TokenStream,
) -> TokenStream {
    let ident = &input.ident;
    let (impl_generics, type_generics, where_clause) = input.generics.split_for_impl();
    let lenient = read_lenient.map(|read| {
        quote! {
            #[automatically_derived]
            impl #impl_generics ::quorate_views::Lenient for #ident #type_generics #where_clause {
                fn read_lenient(object: &::quorate_views::derived::Object) -> Self { #read }
            }
        }
    });
    let from_json_lenient = read_lenient.map(|_| {
        quote! {
            fn from_json_lenient(json: &::quorate_views::derived::Value) -> Result<Self, ::quorate_views::Mismatch> {
                ::quorate_views::derived::object(json).map(::quorate_views::Lenient::read_lenient)
            }
        }
    });
    quote! {
        #lenient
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
            #from_json_lenient
        }
    }
}

fn tagged_enum(input: &DeriveInput, data: &DataEnum, tag: &str, is_lenient: bool) -> Result<TokenStream> {
    let (mut writes, mut reads, mut lenient_reads, mut known) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    let (mut names, mut variants, mut constants) = (Vec::new(), Vec::new(), Vec::new());
    let mut unknown = quote!(Err(::quorate_views::Mismatch::expected("a known name").within(#tag)));
    let mut unknown_lenient = quote!(compile_error!("a lenient enum needs a variant for other names"));
    for variant in &data.variants {
        let (ident, attributes) = (&variant.ident, Attributes::parse(&variant.attrs)?);
        let Shape { pattern, write, read, read_lenient, has_field, keys } =
            shape(&quote!(Self::#ident), &variant.fields, &attributes)?;
        let name = attributes.rename.unwrap_or_else(|| ident.to_string().to_snake_case());
        known.push(has_field);
        constants.extend(attributes.has_keys.then_some(keys));
        if attributes.is_other {
            writes.push(quote!(#pattern => { #write }));
            unknown = quote!(Ok(#read));
            unknown_lenient = read_lenient;
        } else {
            writes.push(quote!(#pattern => { object.set_static(#tag, #name); #write }));
            reads.push(quote!(#name => Ok(#read),));
            lenient_reads.push(quote!(#name => #read_lenient,));
            names.push(name);
            variants.push(ident);
        }
    }
    let write = quote!(match self { #(#writes)* });
    let read = quote!(match &*::quorate_views::derived::required::<String>(object, #tag)? { #(#reads)* _ => #unknown });
    let name = quote!(&*::quorate_views::derived::lenient::<String>(object, #tag));
    let read_lenient = quote!(match #name { #(#lenient_reads)* _ => #unknown_lenient });
    let view =
        object_view(input, &write, &read, is_lenient.then_some(&read_lenient), &quote!(name == #tag #(|| #known)*));
    let ident = &input.ident;
    let (impl_generics, type_generics, where_clause) = input.generics.split_for_impl();
    Ok(quote! {
        #view
        #[allow(dead_code, unreachable_patterns)]
        impl #impl_generics #ident #type_generics #where_clause {
            #(#constants)*
            /// The tags of all known variants.
            pub const TAGS: &'static [&'static str] = &[#(#names),*];
            /// Returns the variant's tag in JSON, or an empty text for an unknown one.
            pub fn tag(&self) -> &'static str { match self { #(Self::#variants { .. } => #names,)* _ => "" } }
        }
    })
}

fn string_enum(enum_ident: &Ident, data: &DataEnum) -> Result<TokenStream> {
    let (mut writes, mut reads) = (Vec::new(), Vec::new());
    let mut unknown = quote!(None);
    let mut lifetime = quote!('static);
    for variant in &data.variants {
        let (ident, attributes) = (&variant.ident, Attributes::parse(&variant.attrs)?);
        let name = attributes.rename.unwrap_or_else(|| ident.to_string().to_snake_case());
        if variant.fields.is_empty() {
            writes.push(quote!(Self::#ident => #name,));
            reads.push(quote!(#name => Some(Self::#ident),));
            if attributes.is_other {
                unknown = quote!(Some(Self::#ident));
            }
        } else {
            writes.push(quote!(Self::#ident(name) => name,));
            unknown = quote!(Some(Self::#ident(name.to_owned())));
            lifetime = quote!();
        }
    }
    Ok(quote! {
        impl #enum_ident {
            /// Returns the variant's name in JSON.
            pub fn as_str(&self) -> &#lifetime str { match self { #(#writes)* } }
            /// The variant with this name in JSON.
            pub fn parse(name: &str) -> Option<Self> { match name { #(#reads)* _ => #unknown } }
        }
        #[automatically_derived]
        impl ::quorate_views::View for #enum_ident {
            fn into_json(self) -> ::quorate_views::derived::Value { self.as_str().into() }
            fn from_json(json: &::quorate_views::derived::Value) -> Result<Self, ::quorate_views::Mismatch> {
                let name = json.as_str().ok_or_else(|| ::quorate_views::Mismatch::expected("a string"))?;
                Self::parse(name).ok_or_else(|| ::quorate_views::Mismatch::expected("a known name"))
            }
        }
    })
}
