//! Reads a string of a module into pages as it arrives, so that a large filter is not in memory twice.

use super::pages::Pages;
use crate::rdb::{RdbErrorKind, ReadError, Reader, StringReader};

#[derive(Default)]
pub(super) struct PagesReader {
    long: Option<(StringReader, Pages)>,
}

impl PagesReader {
    /// Reads what there is; returns the pages at the end of the string. Then it is ready for the next one.
    pub fn read(
        &mut self,
        reader: &mut Reader<'_>,
        malformed: RdbErrorKind,
    ) -> Result<Option<Pages>, ReadError> {
        let Some((string, pages)) = &mut self.long else {
            return match reader.long_module_string(malformed.clone())? {
                Some(string) => {
                    self.long = Some((string, Pages::empty(0)));
                    Ok(None)
                }
                None => Ok(Some(Pages::from_bytes(&reader.module_string(malformed)?))),
            };
        };
        string.read(reader)?;
        let (arrived, is_complete) = (string.untaken().len(), string.is_complete());
        let taken = if is_complete { arrived } else { arrived - arrived % Pages::<u8>::PAGE_LEN };
        pages.append(&string.untaken()[..taken]);
        string.take(taken);
        Ok(self.long.take_if(|_| is_complete).map(|(_, pages)| pages.shrunk()))
    }
}
