//! The members of a group, and the form in which their list is written.

use std::fmt;
use std::str::FromStr;

use squall_base::Address;

/// The number of a member. It names one copy of the data: a member that loses its data gets another number,
/// and no number is used twice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct MemberId(pub u32);

/// An entry of the list of members.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct Member {
    pub id: MemberId,
    /// Where the other members and the clients reach it.
    pub address: Address,
}

/// A list whose next number is beyond this one is refused, so that counting on cannot overflow.
const NUMBER_MAX: u32 = u32::MAX / 2;

/// The members among which majorities are counted, both for elections and for commits.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct MemberList {
    pub members: Vec<Member>,
    /// The next number that has never been used.
    pub next: MemberId,
}

impl MemberList {
    /// The members of a new group, numbered from one.
    pub fn founded_by(addresses: impl IntoIterator<Item = Address>) -> MemberList {
        let numbered = (1..).zip(addresses);
        let members: Vec<Member> =
            numbered.map(|(number, address)| Member { id: MemberId(number), address }).collect();
        let next = MemberId(members.len() as u32 + 1);
        MemberList { members, next }
    }

    pub fn majority(&self) -> usize {
        self.members.len() / 2 + 1
    }

    /// The member with this number.
    pub fn get(&self, id: MemberId) -> Option<&Member> {
        self.members.iter().find(|member| member.id == id)
    }

    /// The member at this address.
    pub fn at(&self, address: &Address) -> Option<&Member> {
        self.members.iter().find(|member| member.address == *address)
    }

    /// Returns the list with a member at `address` under the next number. It replaces a member that had the
    /// address.
    pub fn with(&self, address: Address) -> MemberList {
        let mut list = self.without(&address);
        list.members.push(Member { id: self.next, address });
        list.next = MemberId(self.next.0 + 1);
        list
    }

    /// Returns the list without the member at `address`. Its number is not used again.
    pub fn without(&self, address: &Address) -> MemberList {
        let members = self.members.iter().filter(|member| member.address != *address).cloned().collect();
        MemberList { members, next: self.next }
    }
}

/// `4,1=a:6379,2=b:6379`: the next number, then the members.
impl fmt::Display for MemberList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.next.0)?;
        self.members.iter().try_for_each(|member| write!(f, ",{}={}", member.id.0, member.address))
    }
}

impl FromStr for MemberList {
    type Err = ();

    fn from_str(text: &str) -> Result<MemberList, ()> {
        let mut parts = text.split(',');
        let next = parts.next().and_then(|next| next.parse().ok()).filter(|next| *next <= NUMBER_MAX);
        let next = MemberId(next.ok_or(())?);
        let member = |part: &str| {
            let (id, address) = part.split_once('=').ok_or(())?;
            let id = MemberId(id.parse().map_err(|_| ())?);
            // Such a number would later be given to a second member.
            if id >= next { Err(()) } else { Ok(Member { id, address: address.parse()? }) }
        };
        let members: Vec<Member> = parts.map(member).collect::<Result<_, ()>>()?;
        if members.is_empty() { Err(()) } else { Ok(MemberList { members, next }) }
    }
}
