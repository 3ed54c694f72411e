//! A machine whose disk and wall clock are in memory, and a server's files on it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::{Future, ready};
use std::io::{self, ErrorKind};
use std::rc::Rc;

use bytes::Bytes;
use squall_backup::{
    Folder, Key, Listed, Made, Pace, Progress, Repository, RestorePoint, RestoreRequest, Restored, Result,
    Source, Target, Verified,
};
use squall_clock::{Mono, Now};
use squall_net::real::{RealHost, RealListener, RealStream};
use squall_net::{Address, Disk, DiskFile, Endpoint, FileIdentity, FileLock, Host, LockFile, OpenMode};

#[derive(Clone)]
pub struct Machine {
    pub disk: MemoryDisk,
    pub unix_seconds: Rc<Cell<u64>>,
    /// `--key-file`
    pub key: Option<Key>,
    target: Rc<Folder>,
    real: RealHost,
}

type File = Rc<RefCell<Vec<u8>>>;

/// Files by their paths. A folder is an entry without content. The second field counts how many more times the
/// manifest changes, as in a rewrite, while a base is being opened.
#[derive(Clone, Default)]
pub struct MemoryDisk(pub Rc<RefCell<BTreeMap<String, Option<File>>>>, pub Rc<Cell<u32>>);

#[derive(Clone)]
pub struct MemoryFile(File);

/// Runs a test on a machine.
pub fn on_machine<R>(body: impl AsyncFnOnce(Machine) -> R) -> R {
    let run = RealHost::run(".", async |real| {
        let unix_seconds = Rc::new(Cell::new(1_000));
        let disk = MemoryDisk::default();
        let target = Rc::new(Folder::new(disk.clone(), "target"));
        body(Machine { disk, unix_seconds, key: None, target, real }).await
    });
    run.expect("a runtime")
}

pub fn no_report(_: Progress) {}

impl Machine {
    pub fn target(&self) -> &Folder {
        &self.target
    }

    pub fn repository<'a>(&'a self, target: &'a dyn Target) -> Repository<'a> {
        Repository::new(self, target, self.key.clone())
    }

    pub async fn back_up(&self) -> Result<Made> {
        squall_backup::back_up(&self.repository(self.target()), &self.source(), &self.pace()).await
    }

    pub async fn restore(&self, directory: &str, second: Option<u64>) -> Result<Restored> {
        let point = second.map_or(RestorePoint::Newest, RestorePoint::Second);
        self.restore_as(directory, &RestoreRequest::to(point)).await
    }

    pub async fn restore_as(&self, directory: &str, request: &RestoreRequest) -> Result<Restored> {
        squall_backup::restore(&self.repository(self.target()), directory, request, &self.pace()).await
    }

    pub async fn list(&self) -> Vec<Listed> {
        squall_backup::list(&self.repository(self.target())).await.expect("the target can be read")
    }

    pub async fn verify(&self) -> Vec<Verified> {
        squall_backup::verify(&self.repository(self.target()), &self.pace())
            .await
            .expect("the target can be read")
    }

    pub fn wait(&self, seconds: u64) {
        self.unix_seconds.update(|now| now + seconds);
    }

    pub fn pace(&self) -> Pace<'_> {
        Pace::new(self, None, &no_report)
    }

    pub fn source(&self) -> Source {
        Source {
            server: "a".to_owned(),
            directory: "data".to_owned(),
            manifest: "log/a.manifest".to_owned(),
            snapshot: "dump.rdb".to_owned(),
            nodes_conf: "nodes.conf".to_owned(),
            acl_file: None,
            shared_settings_file: None,
            is_new_dataset: false,
            begins_timeline: false,
            has_log: None,
        }
    }

    pub fn write(&self, path: &str, content: &[u8]) {
        let mut entries = self.disk.0.borrow_mut();
        for (end, _) in path.match_indices('/') {
            entries.entry(path[..end].to_owned()).or_default();
        }
        entries.insert(path.to_owned(), Some(Rc::new(RefCell::new(content.to_owned()))));
    }

    pub fn append(&self, path: &str, content: &[u8]) {
        self.file(path).expect("it is there").borrow_mut().extend_from_slice(content);
    }

    pub fn read(&self, path: &str) -> Option<Vec<u8>> {
        self.file(path).map(|file| file.borrow().clone())
    }

    pub fn remove(&self, path: &str) {
        self.disk.0.borrow_mut().retain(|name, _| name != path && !name.starts_with(&format!("{path}/")));
    }

    /// The paths of all files below a folder.
    pub fn files(&self, folder: &str) -> Vec<String> {
        let entries = self.disk.0.borrow();
        let below = entries.iter().filter(|(path, file)| file.is_some() && path.starts_with(folder));
        below.map(|(path, _)| path.clone()).collect()
    }

    pub fn file(&self, path: &str) -> Option<File> {
        self.disk.0.borrow().get(path).cloned().flatten()
    }
}

impl Host for Machine {
    type Listener = RealListener;
    type Stream = RealStream;
    type Disk = MemoryDisk;

    fn now(&self) -> Now {
        Now { unix_us: self.unix_seconds.get() * 1_000_000, ..self.real.now() }
    }

    fn sleep_until(&self, deadline: Mono) -> impl Future<Output = ()> + 'static {
        self.real.sleep_until(deadline)
    }

    fn listen(
        &self,
        endpoint: &Endpoint,
        backlog: u32,
    ) -> impl Future<Output = io::Result<RealListener>> + 'static {
        self.real.listen(endpoint, backlog)
    }

    fn connect(
        &self,
        address: &Address,
        source: Option<&str>,
    ) -> impl Future<Output = io::Result<RealStream>> + 'static {
        self.real.connect(address, source)
    }

    fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.real.spawn(task);
    }

    fn entropy(&self, buffer: &mut [u8]) {
        self.real.entropy(buffer);
    }

    fn disk(&self) -> &MemoryDisk {
        &self.disk
    }
}

impl MemoryDisk {
    fn folder_of(&self, path: &str) -> io::Result<()> {
        let Some((folder, _)) = path.rsplit_once('/') else { return Ok(()) };
        self.0.borrow().contains_key(folder).then_some(()).ok_or(ErrorKind::NotFound.into())
    }

    fn open_now(&self, path: &str, mode: OpenMode) -> io::Result<MemoryFile> {
        self.folder_of(path)?;
        let mut entries = self.0.borrow_mut();
        let file = match (entries.get(path).cloned().flatten(), mode) {
            (Some(file), _) => file,
            (None, OpenMode::Read) => return Err(ErrorKind::NotFound.into()),
            (None, _) => File::default(),
        };
        if mode == OpenMode::Truncate {
            file.borrow_mut().clear();
        }
        entries.insert(path.to_owned(), Some(file.clone()));
        Ok(MemoryFile(file))
    }

    fn list_now(&self, path: &str) -> io::Result<Vec<String>> {
        let entries = self.0.borrow();
        if !entries.contains_key(path) {
            return Err(ErrorKind::NotFound.into());
        }
        let below = entries.keys().filter_map(|name| name.strip_prefix(path)?.strip_prefix('/'));
        Ok(below.filter(|name| !name.contains('/')).map(str::to_owned).collect())
    }
}

impl Disk for MemoryDisk {
    type File = MemoryFile;

    fn open(&self, path: &str, mode: OpenMode) -> impl Future<Output = io::Result<MemoryFile>> + 'static {
        if path.ends_with(".base")
            && self.1.get() > 0
            && let Some(Some(manifest)) = self.0.borrow().get("data/log/a.manifest")
        {
            self.1.update(|changes| changes - 1);
            manifest.borrow_mut().extend_from_slice(b"# changed\n");
        }
        ready(self.open_now(path, mode))
    }

    fn rename(&self, from: &str, to: &str) -> impl Future<Output = io::Result<()>> + 'static {
        let moved = self.0.borrow_mut().remove(from);
        ready(
            moved
                .ok_or(ErrorKind::NotFound.into())
                .map(|file| drop(self.0.borrow_mut().insert(to.to_owned(), file))),
        )
    }

    fn remove(&self, path: &str) -> impl Future<Output = io::Result<()>> + 'static {
        ready(self.0.borrow_mut().remove(path).map(drop).ok_or(ErrorKind::NotFound.into()))
    }

    fn create_dir(&self, path: &str) -> impl Future<Output = io::Result<()>> + 'static {
        ready(self.folder_of(path).map(|()| {
            self.0.borrow_mut().entry(path.to_owned()).or_default();
        }))
    }

    fn list(&self, path: &str) -> impl Future<Output = io::Result<Vec<String>>> + 'static {
        ready(self.list_now(path))
    }

    fn identify(&self, path: &str) -> impl Future<Output = io::Result<FileIdentity>> + 'static {
        ready(self.open_now(path, OpenMode::Read).map(|MemoryFile(content)| FileIdentity {
            inode: Rc::as_ptr(&content) as u64,
            len: content.borrow().len() as u64,
            ..FileIdentity::default()
        }))
    }

    fn lock(
        &self,
        _path: &str,
        _afterwards: LockFile,
    ) -> impl Future<Output = io::Result<FileLock>> + 'static {
        ready(Err(ErrorKind::Unsupported.into()))
    }

    fn is_locked(&self, _path: &str) -> impl Future<Output = io::Result<bool>> + 'static {
        ready(Ok(false))
    }

    fn sync_dir(&self, _path: &str) -> impl Future<Output = io::Result<()>> + 'static {
        ready(Ok(()))
    }
}

impl DiskFile for MemoryFile {
    fn len(&self) -> impl Future<Output = io::Result<u64>> + 'static {
        ready(Ok(self.0.borrow().len() as u64))
    }

    fn read(&self, offset: u64, len: usize) -> impl Future<Output = io::Result<Bytes>> + 'static {
        let content = self.0.borrow();
        let begin = (offset as usize).min(content.len());
        ready(Ok(Bytes::copy_from_slice(&content[begin..(begin + len).min(content.len())])))
    }

    fn append(&self, data: Bytes) -> impl Future<Output = io::Result<()>> + 'static {
        self.0.borrow_mut().extend_from_slice(&data);
        ready(Ok(()))
    }

    fn truncate(&self, len: u64) -> impl Future<Output = io::Result<()>> + 'static {
        self.0.borrow_mut().truncate(len as usize);
        ready(Ok(()))
    }

    fn sync(&self) -> impl Future<Output = io::Result<()>> + 'static {
        ready(Ok(()))
    }

    fn matches_disk(&self, _offset: u64) -> impl Future<Output = io::Result<bool>> + 'static {
        ready(Ok(true))
    }
}
