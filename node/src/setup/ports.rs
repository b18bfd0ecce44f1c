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
