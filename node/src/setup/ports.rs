//! The ports a member will need: a taken one is told before anything is written or a token is used.

use api::problem::Problem;
use node::{
    config::verdict::{Port, ports},
    options::Options,
};
use state_machine::codes;
use world::World;

/// Opens each for a moment.
pub async fn check(options: &Options, world: &World) -> Result<(), Problem> {
    for Port { what, address, is_udp, .. } in ports(options).into_iter().filter(|port| port.address.port() != 0) {
        let opened = match is_udp {
            false => world.net.listen(address).await.map(drop),
            true => world.net.udp(address).await.map(drop),
        };
        if let Err(error) = opened {
            let port = address.port();
            let (name, flag) = if is_udp { ("UDP", 'u') } else { ("TCP", 't') };
            let next = match error.kind() {
                std::io::ErrorKind::AddrInUse => {
                    format!("find the process that uses it with ss -l{flag}np 'sport = :{port}'")
                }
                _ => "correct the address in the configuration".to_owned(),
            };
            return Err(Problem::of(
                &codes::START_PLACE,
                format!(
                    "cannot open {name} port {port} for {what}: {error}; nothing was changed; {next}, then run the \
                     same command again"
                ),
            ));
        }
    }
    Ok(())
}

/// A server with an `http://` URL can do without these.
pub async fn taken_optional(world: &World) -> Vec<u16> {
    use super::file::{HTTPS_PORT, STUN_PORT};
    let https = world.net.listen(([0; 4], HTTPS_PORT).into()).await.err().map(|_| HTTPS_PORT);
    https.into_iter().chain(world.net.udp(([0; 4], STUN_PORT).into()).await.err().map(|_| STUN_PORT)).collect()
}
