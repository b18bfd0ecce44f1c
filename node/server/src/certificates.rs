//! The certificate that clients are shown, ACME, and DNS for the certificates of nodes.

pub mod acme;
pub mod cert_dns;
pub mod client_certificate;
pub mod extra;
pub mod orders;
pub mod self_signed;
pub mod text_records;
pub mod tls;
