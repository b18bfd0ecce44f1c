//! The certificate that clients are shown, ACME, and DNS for the certificates of nodes.

pub mod acme;
pub mod cert_dns;
pub mod client_certificate;
pub mod orders;
pub mod text_records;
pub mod tls;
