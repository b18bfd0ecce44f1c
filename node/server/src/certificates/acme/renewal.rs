//! Renewal information (RFC 9773): an ACME server asks for an early renewal, as before it revokes certificates.

use std::time::Duration;

use instant_acme::CertificateIdentifier;
use rustls_pki_types::{CertificateDer, pem::PemObject};
use serde_json::Value;
use sha2::{Digest, Sha256};
use state_machine::{ManagedCertificate, Timestamp};
use x509_parser::extensions::ParsedExtension;

use super::{ANSWER_BYTES_MAX, AcmeHttp};
use crate::net::fetch;

/// Unless the server says otherwise, and after a failure (section 4.3.3).
pub const ASK_EVERY: Duration = Duration::from_secs(6 * 3600);
const ASK_EVERY_MIN: Duration = Duration::from_secs(60);

/// What the server suggests for one certificate.
#[derive(Debug, PartialEq, Eq)]
pub struct RenewalAdvice {
    pub renew_at: Timestamp,
    pub ask_again: Duration,
}

/// How the ACME server of a row knows its certificate; none: it issued none.
pub fn identifier(row: &ManagedCertificate) -> Option<CertificateIdentifier<'static>> {
    let leaf =
        CertificateDer::from_pem_slice(row.chain.as_bytes()).ok().filter(|_| row.issuer == row.request.directory)?;
    let (_, leaf) = x509_parser::parse_x509_certificate(&leaf).ok()?;
    let authority = leaf.extensions().iter().find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::AuthorityKeyIdentifier(authority) => authority.key_identifier.as_ref(),
        _ => None,
    })?;
    Some(CertificateIdentifier::new(authority.0.into(), leaf.raw_serial().into()))
}

/// None: the server offers no renewal information.
pub async fn ask(row: &ManagedCertificate, http: &AcmeHttp) -> Result<Option<RenewalAdvice>, String> {
    let Some(id) = identifier(row) else { return Ok(None) };
    let (directory, _) = get(&row.request.directory, http).await?;
    let Some(base) = directory["renewalInfo"].as_str() else { return Ok(None) };
    let (answer, wait) = get(&format!("{}/{id}", base.trim_end_matches('/')), http).await?;
    let renew_at =
        moment_in(&answer["suggestedWindow"], &id.serial).ok_or("the response contains no valid renewal window")?;
    Ok(Some(RenewalAdvice { renew_at, ask_again: wait.unwrap_or(ASK_EVERY).max(ASK_EVERY_MIN) }))
}

async fn get(url: &str, http: &AcmeHttp) -> Result<(Value, Option<Duration>), String> {
    let url = url::Url::parse(url).map_err(|error| error.to_string())?;
    let answer = Box::pin(fetch::get(&url, ANSWER_BYTES_MAX, http.authorities.as_deref(), &http.world)).await;
    let answer = answer.map_err(|error| error.to_string())?;
    let body = serde_json::from_slice(answer.body()).map_err(|error| format!("the response is not JSON: {error}"))?;
    Ok((body, fetch::retry_after(&answer, http.world.clock.now_ms())))
}

/// Spread over the window by the serial number, so that every leader chooses the same moment.
fn moment_in(window: &Value, serial: &str) -> Option<Timestamp> {
    let [start, end] = ["start", "end"].map(|name| Timestamp::parse(window[name].as_str()?));
    let random = u64::from_be_bytes(*Sha256::digest(serial).first_chunk()?);
    Some(Timestamp(start?.0 + random.checked_rem(end?.0.checked_sub(start?.0)?)?))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

    use super::*;

    const START: &str = "2030-01-02T04:00:00Z";
    const END: &str = "2030-01-03T04:00:00Z";

    #[test]
    fn a_window_has_a_start_before_its_end() {
        for window in [json!({ "start": END, "end": START }), json!({ "start": END, "end": END }), json!(7)] {
            assert_eq!(moment_in(&window, "a"), None, "{window}");
        }
    }

    #[tokio::test]
    async fn the_server_is_asked_by_authority_and_serial_number() {
        let world = world::real::world();
        let mut listener = world.net.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let base = format!("http://{}", listener.local_addr().unwrap());
        let mut params = rcgen::CertificateParams::default();
        // Its first bit is set, so DER puts a zero in front.
        params.serial_number = Some(vec![0x87, 0x65, 0x43, 0x21].into());
        params.key_identifier_method = rcgen::KeyIdMethod::PreSpecified(vec![1, 2, 3]);
        params.use_authority_key_identifier_extension = true;
        let chain = params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().pem();
        let mut row = ManagedCertificate { chain, issuer: format!("{base}/dir"), ..Default::default() };
        row.request.directory = row.issuer.clone();
        let server = async {
            for (path, body) in [
                ("/dir", json!({ "renewalInfo": format!("{base}/ari/") })),
                ("/ari/AQID.AIdlQyE", json!({ "suggestedWindow": { "start": START, "end": END } })),
            ] {
                let (mut stream, mut line) = (BufReader::new(listener.accept().await.unwrap().0), String::new());
                stream.read_line(&mut line).await.unwrap();
                assert_eq!(line.split(' ').nth(1), Some(path));
                stream.write_all(format!("HTTP/1.1 200 OK\r\nRetry-After: 1\r\n\r\n{body}").as_bytes()).await.unwrap();
            }
        };
        let http = AcmeHttp { world, authorities: None, external_account: None, dns: None };
        let (advice, ()) = tokio::join!(async { ask(&row, &http).await.unwrap().unwrap() }, server);
        assert!((Timestamp::parse(START)..Timestamp::parse(END)).contains(&Some(advice.renew_at)));
        assert_eq!(advice.ask_again, ASK_EVERY_MIN);
    }
}
