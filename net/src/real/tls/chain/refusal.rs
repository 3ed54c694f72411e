//! Why a peer's certificate is refused, in words for the operator and as an error of rustls.

use std::fmt;
use std::sync::Arc;

use tokio_rustls::rustls::{CertificateError, Error, OtherError};

use crate::real::tls::x509::Certificate;

#[derive(Debug)]
pub struct Refusal {
    text: String,
    /// The error of rustls that says the same, if there is one. It gives the peer a more exact alert.
    equivalent: Option<CertificateError>,
}

impl Refusal {
    /// `why` continues the sentence "the certificate of ...".
    pub fn of(certificate: &Certificate, why: impl fmt::Display) -> Refusal {
        Refusal { text: format!("the certificate of '{}' {why}", certificate.subject), equivalent: None }
    }

    /// `index` counts the certificates that the peer has sent, from 0.
    pub fn unreadable(index: usize) -> Refusal {
        let text =
            format!("certificate {} of the chain is malformed: it is not valid X.509 in DER", index + 1);
        Refusal { text, equivalent: None }
    }

    pub fn known_as(self, error: CertificateError) -> Refusal {
        Refusal { equivalent: Some(error), ..self }
    }
}

impl From<Refusal> for Error {
    fn from(mut refusal: Refusal) -> Error {
        let equivalent = refusal.equivalent.take();
        equivalent.unwrap_or_else(|| CertificateError::Other(OtherError(Arc::new(refusal)))).into()
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl std::error::Error for Refusal {}
