//! The syntax of a command's arguments, for COMMAND DOCS and for hints in redis-cli.

/// The type of an argument. COMMAND DOCS uses the same names.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ArgumentKind {
    String,
    Integer,
    Double,
    /// A key, with the index of its [`super::KeySpec`].
    Key(usize),
    Pattern,
    UnixTime,
    /// A keyword without a value.
    PureToken,
    /// One of the children.
    OneOf,
    /// All children in order.
    Block,
}

impl ArgumentKind {
    pub const fn name(self) -> &'static str {
        match self {
            ArgumentKind::String => "string",
            ArgumentKind::Integer => "integer",
            ArgumentKind::Double => "double",
            ArgumentKind::Key(_) => "key",
            ArgumentKind::Pattern => "pattern",
            ArgumentKind::UnixTime => "unix-time",
            ArgumentKind::PureToken => "pure-token",
            ArgumentKind::OneOf => "oneof",
            ArgumentKind::Block => "block",
        }
    }
}

/// An argument or a group of arguments. Built by chained const functions.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Argument {
    pub name: &'static str,
    pub kind: ArgumentKind,
    /// The keyword before the argument. For [`ArgumentKind::PureToken`], the argument itself.
    pub token: Option<&'static str>,
    pub since: Option<&'static str>,
    pub optional: bool,
    pub multiple: bool,
    /// With `multiple`: the keyword is repeated, too.
    pub multiple_token: bool,
    pub children: &'static [Argument],
}

impl Argument {
    pub const fn new(name: &'static str, kind: ArgumentKind) -> Argument {
        Argument {
            name,
            kind,
            token: None,
            since: None,
            optional: false,
            multiple: false,
            multiple_token: false,
            children: &[],
        }
    }

    pub const fn string(name: &'static str) -> Argument {
        Argument::new(name, ArgumentKind::String)
    }

    pub const fn integer(name: &'static str) -> Argument {
        Argument::new(name, ArgumentKind::Integer)
    }

    pub const fn double(name: &'static str) -> Argument {
        Argument::new(name, ArgumentKind::Double)
    }

    pub const fn pattern(name: &'static str) -> Argument {
        Argument::new(name, ArgumentKind::Pattern)
    }

    pub const fn unix_time(name: &'static str) -> Argument {
        Argument::new(name, ArgumentKind::UnixTime)
    }

    /// A key, found by the command's key spec number `spec`.
    pub const fn key(name: &'static str, spec: usize) -> Argument {
        Argument::new(name, ArgumentKind::Key(spec))
    }

    /// A keyword without a value. Its name is the keyword in lower case.
    pub const fn keyword(token: &'static str) -> Argument {
        Argument::pure_token("", token)
    }

    /// The same with another name.
    pub const fn pure_token(name: &'static str, token: &'static str) -> Argument {
        Argument::new(name, ArgumentKind::PureToken).token(token)
    }

    pub const fn one_of(name: &'static str, children: &'static [Argument]) -> Argument {
        let mut argument = Argument::new(name, ArgumentKind::OneOf);
        argument.children = children;
        argument
    }

    pub const fn block(name: &'static str, children: &'static [Argument]) -> Argument {
        let mut argument = Argument::new(name, ArgumentKind::Block);
        argument.children = children;
        argument
    }

    pub const fn token(mut self, token: &'static str) -> Argument {
        self.token = Some(token);
        self
    }

    pub const fn since(mut self, version: &'static str) -> Argument {
        self.since = Some(version);
        self
    }

    pub const fn optional(mut self) -> Argument {
        self.optional = true;
        self
    }

    pub const fn multiple(mut self) -> Argument {
        self.multiple = true;
        self
    }

    pub const fn multiple_token(mut self) -> Argument {
        self.multiple = true;
        self.multiple_token = true;
        self
    }
}
