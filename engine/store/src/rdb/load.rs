//! Loading an RDB file while its bytes arrive, from disk or from a primary.
//!
//! An item is applied as soon as all its bytes are there. Until then only the input buffer grows. The loader
//! remembers how many bytes the item needs, and parses it again only when they are there. Large collections and
//! long strings are read piece by piece.

use bytes::{Buf, Bytes, BytesMut};
use squall_clock::UnixMs;

use super::metadata::Aux;
use super::prefetch;
use super::read::{ElementReader, ReadError, Reader, ValueKind, ValueRead};
use super::{
    BLESSED_FIELD, CHECKSUM_SINCE, ITEM_FIELD, RdbError, RdbErrorKind, VALKEY_VERSION_MIN, crc64, opcode,
};
use crate::access_clock::{AccessClock, AccessInfo};
use crate::db::Inserted;
use crate::entry::{ItemMetadata, Value};
use crate::hash::template::{self, Templates};
use crate::keyspace::Keyspace;

const CHUNK_BYTES: usize = 256 * 1024;
const VALUE_CHUNK_BYTES: usize = 32 * 1024;

/// Options for loading an RDB file.
#[derive(Clone, Debug)]
pub struct LoadOptions {
    /// Skip keys that have expired at this time. A primary does so; a replica keeps them until its primary
    /// deletes them.
    pub drop_expired_at: Option<UnixMs>,
    /// Whether a wrong checksum is an error.
    pub verify_checksum: bool,
    /// How the idle times and frequencies of the file are stored.
    pub access_clock: AccessClock,
}

/// Loads one RDB file into a keyspace.
pub struct Loader {
    options: LoadOptions,
    state: State,
    version: u16,
    db: usize,
    /// What hashes in the file have in common.
    templates: Templates,
    /// The expiry time for the next pair.
    expire_at: Option<UnixMs>,
    /// The idle time or access frequency for the next pair.
    access_info: Option<AccessInfo>,
    /// Whether the next pair is never evicted.
    is_blessed: bool,
    /// The metadata of the next pair, if it is a Memcached item.
    item: Option<ItemMetadata>,
    /// If the next pair is a stream: when its consumers last got an entry.
    activity: Option<Vec<u8>>,
    /// The pair whose value is being read element by element.
    partial_pair: Option<PartialPair>,
    /// A key whose value was valid but could not be stored.
    refused_key: Option<Vec<u8>>,
    /// The key of the pair that the input ends in.
    unfinished_key: Option<Vec<u8>>,
    loaded: Loaded,
    /// The databases and the keys of all streams, and of those that have consumer groups.
    pub streams: Vec<(usize, Vec<u8>)>,
    pub streams_with_groups: Vec<(usize, Vec<u8>)>,
    /// Whether a database is sized for all its keys at once. That is faster, but takes 10 ms for each million.
    pub reserves_keys: bool,
    /// Number of bytes consumed so far.
    offset: u64,
    /// Checksum of these bytes.
    crc: u64,
    /// The length that the input must have before parsing can continue.
    bytes_needed: usize,
}

/// A pair whose value is too large to wait until all its bytes are there.
struct PartialPair {
    key: Vec<u8>,
    expire_at: Option<UnixMs>,
    access_info: Option<AccessInfo>,
    elements: Box<dyn ElementReader>,
    /// Its offset in the file.
    began: u64,
}

/// The part of the file that comes next.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Magic,
    Items,
    Checksum,
    Done,
}

/// Result of [`Loader::feed`].
#[allow(clippy::large_enum_variant, reason = "there is one for each piece of input, not for each key")]
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Loading {
    /// The file continues beyond the input.
    NeedMore,
    /// The file is complete. Bytes behind its end are still in the input.
    Done(Loaded),
}

/// The metadata of a loaded file, and how many keys it had.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Loaded {
    pub aux: Aux,
    pub keys: u64,
    /// Number of keys that were skipped because they had expired.
    pub expired_keys: u64,
    /// Number of keys that were skipped because their collections were empty.
    pub empty_keys: u64,
}

impl Loader {
    pub fn new(options: LoadOptions) -> Loader {
        Loader {
            options,
            state: State::Magic,
            version: 0,
            db: 0,
            templates: Templates::default(),
            expire_at: None,
            access_info: None,
            is_blessed: false,
            item: None,
            activity: None,
            partial_pair: None,
            refused_key: None,
            unfinished_key: None,
            loaded: Loaded::default(),
            streams: Vec::new(),
            streams_with_groups: Vec::new(),
            reserves_keys: true,
            offset: 0,
            crc: 0,
            bytes_needed: 0,
        }
    }

    /// Consumes all complete items of `input`. After an error, neither the loader nor the keyspace may be
    /// used any more.
    pub fn feed(&mut self, input: &mut BytesMut, keyspace: &mut Keyspace) -> Result<Loading, RdbError> {
        if input.len() < self.bytes_needed {
            return Ok(Loading::NeedMore);
        }
        let mut consumed = 0;
        // The checksum covers all bytes before it. It is computed for many items at once.
        let mut checksummed = 0;
        let mut prefetched = 0;
        let error = loop {
            if self.state == State::Checksum {
                self.crc = crc64(self.crc, &input[checksummed..consumed]);
                checksummed = consumed;
            }
            if self.state == State::Items && self.partial_pair.is_none() && consumed >= prefetched {
                prefetched = consumed
                    .saturating_add(prefetch::prefetch_keys(keyspace.db(self.db), &input[consumed..]));
            }
            let mut reader =
                Reader::of(&input[consumed..]).in_valkey_series(self.version >= VALKEY_VERSION_MIN);
            let item = self.item(&mut reader, keyspace);
            match item {
                Ok(()) => {
                    consumed += reader.position();
                    self.offset += reader.position() as u64;
                    if self.state == State::Checksum && self.version < CHECKSUM_SINCE {
                        self.state = State::Done;
                    }
                    if self.state == State::Done {
                        break None;
                    }
                }
                Err(error) => break Some(error),
            }
        };
        if self.state != State::Done {
            self.crc = crc64(self.crc, &input[checksummed..consumed]);
        }
        input.advance(consumed);
        match error {
            None => {
                self.loaded.aux.settle_author();
                Ok(Loading::Done(std::mem::take(&mut self.loaded)))
            }
            Some(ReadError::NeedBytes(bytes)) => {
                self.bytes_needed = bytes;
                self.unfinished_key = self.key_at(input);
                Ok(Loading::NeedMore)
            }
            Some(ReadError::Invalid(kind)) => {
                Err(RdbError { offset: self.offset, kind, key: self.damaged_key(input) })
            }
        }
    }

    /// How many bytes the input must have before [`Loader::feed`] can continue.
    pub fn bytes_needed(&self) -> usize {
        self.bytes_needed
    }

    /// How much to read from a file for the next [`Loader::feed`]. The elements of a large value take more time for each
    /// byte than keys do, and may be compressed to a hundredth.
    pub fn chunk_bytes(&self) -> usize {
        let is_large = |partial: &PartialPair| {
            self.offset - partial.began > VALUE_CHUNK_BYTES as u64 && !partial.elements.is_plain()
        };
        if self.partial_pair.as_ref().is_some_and(is_large) { VALUE_CHUNK_BYTES } else { CHUNK_BYTES }
    }

    /// What was loaded so far. Empty once the file is complete.
    pub fn progress(&self) -> &Loaded {
        &self.loaded
    }

    /// Takes the fields of a site that were loaded so far, for a caller that decodes them as they come.
    pub fn take_site_fields(&mut self) -> Vec<Bytes> {
        std::mem::take(&mut self.loaded.aux.attachments.site.loaded)
    }

    /// How many bytes of the file were consumed.
    pub fn offset(&self) -> u64 {
        self.offset
    }

    /// The error to report if no more input comes.
    pub fn truncated(&self) -> RdbError {
        let key =
            self.partial_pair.as_ref().map(|partial| partial.key.clone()).or(self.unfinished_key.clone());
        RdbError { offset: self.offset, kind: RdbErrorKind::Truncated, key }
    }

    /// The key whose value is damaged, if the error lies in a value. `input` begins with the damaged item.
    fn damaged_key(&mut self, input: &[u8]) -> Option<Vec<u8>> {
        let partial = self.partial_pair.take().map(|partial| partial.key);
        self.refused_key.take().or(partial).or_else(|| self.key_at(input))
    }

    /// The key of the pair that `input` begins with, if it does.
    fn key_at(&self, input: &[u8]) -> Option<Vec<u8>> {
        let mut reader = Reader::of(input);
        let is_pair = self.state == State::Items
            && self.partial_pair.is_none()
            && reader.skip_key_data().is_ok()
            && reader.byte().is_ok_and(|byte| byte < opcode::FIRST);
        let key = if is_pair { reader.string().ok() } else { None };
        key.map(|key| key.into_bytes().to_vec())
    }

    /// Reads and applies one item.
    fn item(&mut self, reader: &mut Reader<'_>, keyspace: &mut Keyspace) -> Result<(), ReadError> {
        match self.state {
            State::Magic => self.magic(reader),
            State::Items if self.partial_pair.is_some() => self.element(reader, keyspace),
            State::Items => {
                if reader.skip_key_data()? {
                    self.loaded.aux.note_skipped("what modules know of keys".to_owned());
                }
                let byte = reader.byte()?;
                match byte < opcode::FIRST {
                    true => self.pair(byte, reader, keyspace),
                    false => self.opcode(byte, reader, keyspace),
                }
            }
            State::Checksum => self.checksum(reader),
            State::Done => panic!("nothing is read after the end of the file"),
        }
    }

    fn magic(&mut self, reader: &mut Reader<'_>) -> Result<(), ReadError> {
        let magic = reader.array::<9>()?;
        let (digits, valkey) = match &magic {
            [b'R', b'E', b'D', b'I', b'S', digits @ ..] => (&digits[..], false),
            [b'V', b'A', b'L', b'K', b'E', b'Y', digits @ ..] => (&digits[..], true),
            _ => return Err(RdbErrorKind::Magic.into()),
        };
        let digits = std::str::from_utf8(digits).map_err(|_| RdbErrorKind::Magic)?;
        self.version = digits.parse().map_err(|_| RdbErrorKind::Magic)?;
        // Later versions than those known today only add types and opcodes, so they are read until one is unknown.
        if self.version == 0 || valkey != (self.version >= VALKEY_VERSION_MIN) {
            return Err(RdbErrorKind::Version(self.version).into());
        }
        self.state = State::Items;
        Ok(())
    }

    fn opcode(
        &mut self,
        code: u8,
        reader: &mut Reader<'_>,
        keyspace: &mut Keyspace,
    ) -> Result<(), ReadError> {
        match code {
            opcode::END => self.state = State::Checksum,
            opcode::SELECT => {
                let number = reader.length()?;
                match usize::try_from(number) {
                    Ok(db) if db < keyspace.databases() => self.db = db,
                    _ => return Err(RdbErrorKind::Database(number).into()),
                }
            }
            opcode::RESIZE => {
                let (keys, _volatile) = (reader.length()?, reader.length()?);
                keyspace.db_mut(self.db).reserve_keys(if self.reserves_keys { keys } else { 0 });
            }
            opcode::SLOT_INFO => drop((reader.length()?, reader.length()?, reader.length()?)),
            opcode::SLOT_IMPORT if reader.is_valkey_series() => {
                let _job = reader.string()?;
                for _ in 0..reader.length()? {
                    let _range = (reader.length()?, reader.length()?);
                }
            }
            opcode::EXPIRY_MS => {
                let at = i64::from_le_bytes(reader.array()?);
                self.expire_at = Some(UnixMs(at.max(0) as u64));
            }
            opcode::EXPIRY_S => {
                let at = i32::from_le_bytes(reader.array()?);
                self.expire_at = Some(UnixMs(at.max(0) as u64 * 1000));
            }
            opcode::HASH_TEMPLATE if !reader.is_valkey_series() => self.templates.read(reader)?,
            opcode::IDLE => self.access_info = Some(AccessInfo::IdleSeconds(reader.length()?)),
            opcode::FREQUENCY => self.access_info = Some(AccessInfo::Frequency(reader.byte()?)),
            opcode::AUX => {
                let (name, value) = (reader.string()?, reader.string()?);
                let (mut name_digits, mut value_digits) = (itoa::Buffer::new(), itoa::Buffer::new());
                self.loaded
                    .aux
                    .read_field(name.as_bytes(&mut name_digits), value.as_bytes(&mut value_digits));
                self.is_blessed |= name.as_bytes(&mut name_digits) == BLESSED_FIELD;
                if name.as_bytes(&mut name_digits) == ITEM_FIELD {
                    self.item = ItemMetadata::decode(value.as_bytes(&mut value_digits));
                }
                if name.as_bytes(&mut name_digits) == super::ACTIVITY_FIELD {
                    self.activity = Some(value.as_bytes(&mut value_digits).to_vec());
                }
                if let Some(seed) = self.loaded.aux.hash_seed {
                    keyspace.adopt_hash_seed(seed);
                }
            }
            opcode::MODULE_AUX => match reader.search_aux()? {
                Some(commands) => self.loaded.aux.attachments.indexes.extend(commands),
                None => {
                    let module = reader.skip_module_aux()?;
                    self.loaded.aux.note_skipped(format!("data of the module {module}"));
                }
            },
            opcode::FUNCTION => self.loaded.aux.attachments.functions.push(reader.string()?.into_bytes()),
            opcode::FUNCTION_PRE_RELEASE => {
                return Err(RdbErrorKind::UnsupportedType("function (pre-release)").into());
            }
            other => return Err(RdbErrorKind::UnknownType(other).into()),
        }
        Ok(())
    }

    fn pair(
        &mut self,
        type_byte: u8,
        reader: &mut Reader<'_>,
        keyspace: &mut Keyspace,
    ) -> Result<(), ReadError> {
        // The key is read first, so that an error can name it.
        let key = reader.string()?;
        // Squall itself puts the types of Redis into files of Valkey's series, since Valkey has no form for them.
        if !self.loaded.aux.is_written_by_squall() {
            reader.known_in_series(type_byte)?;
        }
        let kind = ValueKind::of(type_byte)?;
        let mut key_digits = itoa::Buffer::new();
        let key = key.as_bytes(&mut key_digits);
        let reading = match kind {
            ValueKind::String => reader.long_string()?.map(|mut string| {
                string.reserve();
                ValueRead::Partial(Box::new(string))
            }),
            _ if template::is_type(type_byte) => {
                Some(template::begin(type_byte, reader, &self.templates, keyspace.limits())?)
            }
            _ => Some(reader.read_value_start(type_byte, keyspace.limits())?),
        };
        if let Some(reading) = reading {
            let expire_at = self.expire_at.take();
            match reading {
                ValueRead::Complete(value) => return self.store(key, value, expire_at, keyspace),
                ValueRead::Partial(elements) => {
                    let access_info = self.access_info.take();
                    self.partial_pair = Some(PartialPair {
                        key: key.to_vec(),
                        expire_at,
                        access_info,
                        elements,
                        began: self.offset,
                    });
                    return Ok(());
                }
            }
        }
        let value = reader.string()?;
        let expire_at = self.expire_at.take();
        if value.is_long() || self.is_dropped(expire_at) {
            return self.store(key, value.into_value(), expire_at, keyspace);
        }
        // A short string is written directly into its entry.
        let bytes = &mut itoa::Buffer::new();
        let inserted =
            keyspace.db_mut(self.db).set_item(key, value.as_bytes(bytes), expire_at, self.item.take());
        self.finish_pair(inserted, key, keyspace)
    }

    /// Reads the next element of the partly read pair.
    fn element(&mut self, reader: &mut Reader<'_>, keyspace: &mut Keyspace) -> Result<(), ReadError> {
        let partial = self.partial_pair.as_mut().expect("only called while a pair is partly read");
        match partial.elements.read_next(reader, keyspace.limits())? {
            None => Ok(()),
            Some(value) => {
                let PartialPair { key, expire_at, access_info, .. } =
                    self.partial_pair.take().expect("still there");
                self.access_info = access_info;
                let stored = self.store(&key, value, expire_at, keyspace);
                self.refused_key = stored.is_err().then_some(key);
                stored
            }
        }
    }

    fn store(
        &mut self,
        key: &[u8],
        mut value: Value,
        expire_at: Option<UnixMs>,
        keyspace: &mut Keyspace,
    ) -> Result<(), ReadError> {
        if let (Some(times), Value::Stream(stream)) = (self.activity.take(), &mut value) {
            crate::stream::rdb::restore_activity(stream, &times);
        }
        if self.is_dropped(expire_at) {
            (self.access_info, self.is_blessed, self.item) = (None, false, None);
            self.loaded.expired_keys += 1;
            return Ok(());
        }
        // Old servers have written empty collections. No command leaves one behind.
        if value.is_empty_collection() {
            (self.access_info, self.is_blessed, self.item) = (None, false, None);
            self.loaded.empty_keys += 1;
            return Ok(());
        }
        if let Value::Stream(stream) = &value {
            self.streams.push((self.db, key.to_vec()));
            self.streams_with_groups.extend((stream.groups().len() > 0).then(|| (self.db, key.to_vec())));
        }
        let inserted = keyspace.db_mut(self.db).insert(key, value, expire_at);
        self.finish_pair(inserted, key, keyspace)
    }

    fn is_dropped(&self, expire_at: Option<UnixMs>) -> bool {
        expire_at.zip(self.options.drop_expired_at).is_some_and(|(at, now)| at <= now)
    }

    /// Counts the stored pair and sets its access word from the idle time or frequency in the file.
    fn finish_pair(
        &mut self,
        inserted: Inserted,
        key: &[u8],
        keyspace: &mut Keyspace,
    ) -> Result<(), ReadError> {
        match inserted {
            Inserted::Created => {
                let access =
                    self.access_info.take().and_then(|info| self.options.access_clock.access_word(info));
                if let Some(access) = access
                    && let Some(entry) = keyspace.db(self.db).lookup(key)
                {
                    entry.touch(access);
                }
                if std::mem::take(&mut self.is_blessed)
                    && let Some(mut entry) = keyspace.db_mut(self.db).lookup_mut(key)
                {
                    entry.set_blessed(true);
                }
                if let Some(item) = self.item.take()
                    && let Some(mut entry) = keyspace.db_mut(self.db).lookup_mut(key)
                {
                    entry.set_item_metadata(item);
                }
                self.loaded.keys += 1;
                Ok(())
            }
            Inserted::Replaced(..) => Err(RdbErrorKind::DuplicateKey.into()),
        }
    }

    fn checksum(&mut self, reader: &mut Reader<'_>) -> Result<(), ReadError> {
        let stored = u64::from_le_bytes(reader.array()?);
        if self.options.verify_checksum && stored != 0 && stored != self.crc {
            return Err(RdbErrorKind::Checksum { computed: self.crc, stored }.into());
        }
        self.state = State::Done;
        Ok(())
    }
}
