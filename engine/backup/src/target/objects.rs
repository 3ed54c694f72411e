//! Backups in an object store: S3 and what speaks its protocol, Google Cloud Storage, Azure. Access comes from the
//! environment, as the `object_store` crate documents it (`AWS_ACCESS_KEY_ID`, `AWS_ENDPOINT` and others).

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use futures_util::{StreamExt, stream};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
    ReqwestConnector,
};
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::path::Path;
use object_store::{
    BackoffConfig, ClientOptions, Error, ObjectStore, ObjectStoreExt, ObjectStoreScheme, RetryConfig,
};
use tokio::time::{Instant, timeout};
use url::Url;

use super::{Listing, NameFilter, Target, access, ignore_missing};
use crate::error::{BackupError, Result, StorageFault};

pub struct Objects {
    name: String,
    store: Box<dyn ObjectStore>,
    /// Where in the store the backups are.
    prefix: Path,
    patience: Patience,
}

/// How long a store is waited for. The library's own limit is one for a whole request, which no upload over a slow link
/// can meet, so it is switched off.
#[derive(Clone, Copy, Debug)]
pub struct Patience {
    /// A request that has no answer after this time, and after the time that its content needs, is sent again.
    pub answer: Duration,
    /// The lowest rate of one upload. The library does not tell how far an upload is.
    pub upload_bytes_per_second: u32,
    /// No request is sent again after this time.
    pub retries: Duration,
}

impl Default for Patience {
    fn default() -> Patience {
        Patience { answer: Duration::from_secs(60), upload_bytes_per_second: 4_000, retries: RETRY_TIMEOUT }
    }
}

/// A store that is restarted or asks for fewer requests needs seconds. The library advises against more than five
/// minutes, after which keys may have expired.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(15);
const RETRY_TIMEOUT: Duration = Duration::from_secs(240);
/// A listing takes a request for each thousand objects, and is waited for like this many answers.
const LISTING_ANSWERS: u32 = 10;
/// S3 removes so many objects with one request.
const REMOVALS_PER_BATCH: usize = 1_000;

/// How stores name their faults. The library passes on an answer only as text, and the status alone does not suffice: S3
/// answers 403 for an archived object, and 400 for an expired token. The first match counts.
const FAULT_CODES: [(StorageFault, &[&str]); 4] = [
    (StorageFault::Archived, &["InvalidObjectState", "BlobArchived", "BlobBeingRehydrated"]),
    (StorageFault::Full, &["QuotaExceeded", "StorageFull", "507 Insufficient Storage"]),
    (
        StorageFault::Credentials,
        &[
            "ExpiredToken",
            "InvalidToken",
            "TokenRefreshRequired",
            "InvalidAccessKeyId",
            "SignatureDoesNotMatch",
            "AuthenticationFailed",
            "invalid_grant",
            "401 Unauthorized",
        ],
    ),
    (StorageFault::Forbidden, &["403 Forbidden", "AccessDenied", "BlobImmutable"]),
];
/// The library's complaint about a store that sends the whole object instead of a range.
const RANGE_IGNORED: &str = "non-partial response";
/// OpenSSL's complaint about a store whose certificate it does not accept.
const CERTIFICATE_REFUSED: &str = "certificate verify failed";

/// Environment variables.
pub type Settings = Vec<(String, String)>;

impl Objects {
    /// Opens `s3://bucket/path`, `gs://bucket/path` or `az://container/path`, with the settings of this process's
    /// environment. Nothing is sent yet.
    pub fn open(target: &str) -> Result<Objects> {
        let text = |variable: (std::ffi::OsString, std::ffi::OsString)| {
            Some((variable.0.into_string().ok()?, variable.1.into_string().ok()?))
        };
        Objects::with_settings(target, &std::env::vars_os().filter_map(text).collect())
    }

    /// The same, with other settings.
    pub fn with_settings(target: &str, settings: &Settings) -> Result<Objects> {
        let complain = |why: String| BackupError::Failed(format!("{target}: {why}"));
        let url = Url::parse(target).map_err(|error| complain(error.to_string()))?;
        let (scheme, prefix) = ObjectStoreScheme::parse(&url).map_err(|error| complain(error.to_string()))?;
        let store = match scheme {
            ObjectStoreScheme::AmazonS3 => aws(target, settings),
            ObjectStoreScheme::GoogleCloudStorage => google(target, settings),
            ObjectStoreScheme::MicrosoftAzure => azure(target, settings),
            _ => Err("a target is a folder, or begins with s3://, gs:// or az://".to_owned()),
        };
        Ok(Objects {
            name: target.to_owned(),
            store: store.map_err(complain)?,
            prefix,
            patience: Patience::default(),
        })
    }

    /// Any other store.
    pub fn in_store(name: &str, store: Box<dyn ObjectStore>) -> Objects {
        Objects { name: name.to_owned(), store, prefix: Path::default(), patience: Patience::default() }
    }

    pub fn with_patience(self, patience: Patience) -> Objects {
        Objects { patience, ..self }
    }

    /// Sends a request until it is answered in time. The library repeats requests that fail.
    async fn answered<R>(
        &self,
        limit: Duration,
        request: impl AsyncFn() -> object_store::Result<R>,
    ) -> io::Result<R> {
        let began = Instant::now();
        loop {
            if let Ok(answer) = timeout(limit, request()).await {
                return answer.map_err(failed);
            }
            if began.elapsed() >= self.patience.retries {
                return Err(silence(began.elapsed()));
            }
        }
    }

    fn path_of(&self, name: &str) -> Path {
        name.split('/').fold(self.prefix.clone(), |path, part| path.join(part))
    }
}

#[async_trait(?Send)]
impl Target for Objects {
    fn name(&self) -> &str {
        &self.name
    }

    async fn put(&self, name: &str, data: Bytes) -> io::Result<()> {
        let path = self.path_of(name);
        let transfer = Duration::from_secs(data.len() as u64) / self.patience.upload_bytes_per_second.max(1);
        let request = async || self.store.put(&path, data.clone().into()).await;
        self.answered(self.patience.answer + transfer, request).await.map(drop)
    }

    async fn get(&self, name: &str, bytes_max: u64) -> io::Result<Bytes> {
        let path = self.path_of(name);
        let found = self.answered(self.patience.answer, async || self.store.get(&path).await).await?;
        if found.meta.size > bytes_max {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "it is larger than it was"));
        }
        let mut content = BytesMut::with_capacity(usize::try_from(found.meta.size).unwrap_or(0));
        let mut chunks = found.into_stream();
        // Each chunk is progress. Between two of them the library may be resuming a download that broke off.
        let limit = self.patience.retries + self.patience.answer;
        while let Some(chunk) = timeout(limit, chunks.next()).await.map_err(|_| silence(limit))? {
            content.extend_from_slice(&chunk.map_err(failed)?);
        }
        Ok(content.freeze())
    }

    async fn probe(&self, name: &str) -> io::Result<()> {
        let path = self.path_of(name);
        // A HEAD request would succeed for an archived object.
        match self.answered(self.patience.answer, async || self.store.get_range(&path, 0..1).await).await {
            Err(error) if error.to_string().contains(RANGE_IGNORED) => Ok(()),
            read => read.map(drop),
        }
    }

    async fn list(&self, folder: &str, is_wanted: NameFilter) -> io::Result<Listing> {
        let path = self.path_of(folder);
        let request = async || self.store.list_with_delimiter(Some(&path)).await;
        let found = self.answered(self.patience.answer * LISTING_ANSWERS, request).await;
        let found = found.map_err(|error| match StorageFault::of(&error) {
            // No rule about single objects forbids a listing, and no command can do without one.
            StorageFault::Forbidden => StorageFault::Credentials.error(&error.to_string()),
            _ => error,
        })?;
        let mut listing = Listing::new();
        for object in found.objects {
            if let Some(name) = object.location.filename().filter(|name| is_wanted(name)) {
                listing.insert(name.to_owned(), object.size);
            }
        }
        Ok(listing)
    }

    async fn remove(&self, name: &str) -> io::Result<()> {
        let path = self.path_of(name);
        self.answered(self.patience.answer, async || self.store.delete(&path).await).await
    }

    async fn remove_all(&self, names: &[String]) -> io::Result<()> {
        let mut result = Ok(());
        for batch in names.chunks(REMOVALS_PER_BATCH) {
            let paths: Vec<_> = batch.iter().map(|name| Ok(self.path_of(name))).collect();
            let mut removals = self.store.delete_stream(stream::iter(paths).boxed());
            let limit = self.patience.retries + self.patience.answer;
            while let Some(removed) = timeout(limit, removals.next()).await.map_err(|_| silence(limit))? {
                match ignore_missing(removed.map(drop).map_err(failed)) {
                    // An object that is still locked must not keep the others.
                    Err(error) if StorageFault::of(&error) == StorageFault::Forbidden => result = Err(error),
                    removed => removed?,
                }
            }
        }
        result
    }
}

type Built = std::result::Result<Box<dyn ObjectStore>, String>;

fn aws(target: &str, settings: &Settings) -> Built {
    let mut builder = AmazonS3Builder::new()
        .with_url(target)
        .with_retry(retries())
        .with_client_options(client())
        .with_http_connector(Connector);
    for (key, value) in named(settings, "AWS_") {
        builder = builder.with_config(key, value);
    }
    // A bucket with Object Lock refuses objects without a checksum.
    if builder.get_config_value(&AmazonS3ConfigKey::Checksum).is_none() {
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    access::of_aws(&builder)?;
    builder.build().map(|store| Box::new(store) as _).map_err(|error| explained(&error))
}

fn google(target: &str, settings: &Settings) -> Built {
    let mut builder = GoogleCloudStorageBuilder::new()
        .with_url(target)
        .with_retry(retries())
        .with_client_options(client())
        .with_http_connector(Connector);
    for (key, value) in named(settings, "GOOGLE_") {
        builder = builder.with_config(key, value);
    }
    let setting = |wanted: &str| settings.iter().find(|(name, _)| name == wanted).map(|(_, value)| value);
    if let Some(path) = setting("SERVICE_ACCOUNT") {
        builder = builder.with_service_account_path(path);
    }
    let home = setting("HOME").map(PathBuf::from);
    let names_service = ["GCE_METADATA_HOST", "GCE_METADATA_ROOT"].iter().any(|name| setting(name).is_some());
    access::of_google(&builder, home.as_deref(), names_service)?;
    builder.build().map(|store| Box::new(store) as _).map_err(|error| explained(&error))
}

fn azure(target: &str, settings: &Settings) -> Built {
    let mut builder = MicrosoftAzureBuilder::new()
        .with_url(target)
        .with_retry(retries())
        .with_client_options(client())
        .with_http_connector(Connector);
    for (key, value) in named(settings, "AZURE_") {
        builder = builder.with_config(key, value);
    }
    if let Some((_, endpoint)) = settings.iter().find(|(name, _)| name == "IDENTITY_ENDPOINT") {
        builder = builder.with_msi_endpoint(endpoint);
    }
    access::of_azure(&builder)?;
    builder.build().map(|store| Box::new(store) as _).map_err(|error| explained(&error))
}

/// The settings that a library knows, of those with this prefix.
fn named<'a, K: std::str::FromStr>(
    settings: &'a Settings,
    prefix: &'static str,
) -> impl Iterator<Item = (K, &'a String)> {
    let ours = settings.iter().filter(move |(name, _)| name.starts_with(prefix));
    ours.filter_map(|(name, value)| Some((name.to_ascii_lowercase().parse().ok()?, value)))
}

fn retries() -> RetryConfig {
    RetryConfig {
        backoff: BackoffConfig { init_backoff: PAUSE_MIN, max_backoff: PAUSE_MAX, base: 2.0 },
        // The pauses are random, so only the time can be promised.
        max_retries: usize::MAX,
        retry_timeout: RETRY_TIMEOUT,
    }
}

fn client() -> ClientOptions {
    ClientOptions::new().with_timeout_disabled()
}

/// Makes the library's HTTP clients, and wraps each in a [`Client`].
#[derive(Debug)]
struct Connector;

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(Client(ReqwestConnector::default().connect(options)?)))
    }
}

/// An HTTP client that reports a refused certificate at once. The library takes that for a connection that has failed, and
/// would try again for minutes, in which the operator sees nothing.
#[derive(Debug)]
struct Client(HttpClient);

#[async_trait]
impl HttpService for Client {
    async fn call(&self, request: HttpRequest) -> std::result::Result<HttpResponse, HttpError> {
        self.0.execute(request).await.map_err(|error| {
            let cause = explained(&error);
            if !cause.contains(CERTIFICATE_REFUSED) {
                return error;
            }
            let advice = "If the store's CA is missing, install the package ca-certificates, or name a file with \
                          certificates in SSL_CERT_FILE";
            // The library repeats no request after an error of this kind.
            HttpError::new(HttpErrorKind::Unknown, io::Error::other(format!("{cause}. {advice}")))
        })
    }
}

fn silence(duration: Duration) -> io::Error {
    io::Error::new(
        io::ErrorKind::TimedOut,
        format!("the store has not answered for {} s", duration.as_secs()),
    )
}

fn failed(error: Error) -> io::Error {
    let text = explained(&error);
    if matches!(error, Error::NotFound { .. }) {
        return io::Error::new(io::ErrorKind::NotFound, text);
    }
    let known = FAULT_CODES.iter().find(|(_, codes)| codes.iter().any(|code| text.contains(code)));
    known.map_or(StorageFault::Other, |(fault, _)| *fault).error(&text)
}

/// An error with its causes. Libraries often show the last step only, such as "builder error".
fn explained(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let words = error.to_string();
        if !text.contains(&words) {
            text = format!("{text}: {words}");
        }
        cause = error.source();
    }
    text
}
