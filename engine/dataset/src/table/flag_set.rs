//! What the flags of commands, those of keys and ACL categories have in common: names, and sets of bits.

/// Lists the variants that clients see, in their order and with their names, and defines a set of variants.
macro_rules! flag_set {
    ($set:ident($bits:ty) of $flag:ident::$list:ident { $($variant:ident => $name:literal,)* } $(else $other:literal)?) => {
        impl $flag {
            pub const $list: [$flag; [$($name),*].len()] = [$($flag::$variant),*];

            pub const fn name(self) -> &'static str {
                match self {
                    $($flag::$variant => $name,)*
                    $(_ => $other,)?
                }
            }
        }

        #[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
        pub struct $set($bits);

        impl $set {
            pub const fn of(flags: &[$flag]) -> $set {
                let (mut bits, mut index) = (0, 0);
                while index < flags.len() {
                    bits |= 1 << flags[index] as u8;
                    index += 1;
                }
                $set(bits)
            }

            pub const fn has(self, flag: $flag) -> bool {
                self.0 & (1 << flag as u8) != 0
            }
        }
    };
}

pub(super) use flag_set;
