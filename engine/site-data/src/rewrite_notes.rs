//! What a primary tells about rewrites besides their effects, so that a successor can go on with the late writes. Notes
//! travel as [`Change::WithinSite`], in a command that no release has. So older ones ignore them.

use squall_site::codec::{Put, Reader};
use squall_site::{Change, Kind, Name, Version};

use crate::late_writes::{LateWrite, WriteId};
use crate::origins::{Origins, Part};

const HEAD: &str = "*2\r\n$12\r\nrewrite-note\r\n$";

pub(crate) enum Note {
    /// Those of the rewrite in this batch.
    Origins(Origins),
    /// An element of this rewrite has other parts now.
    Parts(Version, (Kind, Name), Vec<Part>),
    /// The write needs nothing beyond this batch. An edit has passed the histories of these rewrites, oldest first.
    Done(WriteId, Vec<Version>),
    /// The write comes with a full sync.
    Expected(LateWrite),
    /// Late writes of the key have left the log.
    Missed,
}

impl Note {
    pub fn to_bytes(&self) -> Vec<u8> {
        let out = &mut Vec::new();
        match self {
            Note::Origins(origins) => {
                out.push(0);
                origins.write(out);
            }
            Note::Parts(rewrite, (kind, name), parts) => {
                out.push(1);
                rewrite.write(out);
                out.push(*kind as u8);
                out.string(name);
                Part::write_all(parts, out);
            }
            Note::Done((depth, version, index), passed) => {
                out.push(2);
                out.number(*depth);
                version.write(out);
                out.number(*index);
                out.list(passed, |out, rewrite| rewrite.write(out));
            }
            Note::Expected(late) => {
                out.push(3);
                late.write(out);
            }
            Note::Missed => out.push(4),
        }
        [format!("{HEAD}{}\r\n", out.len()).as_bytes(), out, b"\r\n"].concat()
    }

    pub fn read(change: Change<'_>) -> Option<Note> {
        let Change::WithinSite(command) = change else { return None };
        let from = &mut Reader(command.strip_prefix(HEAD.as_bytes())?.splitn(2, |it| *it == b'\n').nth(1)?);
        Some(match from.number()? {
            0 => Note::Origins(Origins::read(from)?),
            1 => Note::Parts(
                Version::read(from)?,
                (Kind::read(from)?, from.string()?.into()),
                from.list(Part::read)?,
            ),
            2 => {
                Note::Done((from.number()?, Version::read(from)?, from.number()?), from.list(Version::read)?)
            }
            3 => Note::Expected(LateWrite::read(from)?),
            4 => Note::Missed,
            _ => return None,
        })
    }
}
