//! Declares an enum whose values have names.

/// Records and views have these names, so they never change.
macro_rules! named_values {
    ($(#[$doc:meta])* $type:ident { $($(#[$variant_doc:meta])* $variant:ident = $name:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, quorate_views::View)]
        pub enum $type {
            $($(#[$variant_doc])* #[serde(rename = $name)] #[view(rename = $name)] $variant,)*
        }

        impl $type {
            pub const ALL: &[Self] = &[$(Self::$variant,)*];
        }
    };
}

pub(crate) use named_values;
