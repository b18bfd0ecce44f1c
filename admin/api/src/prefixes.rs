//! Prefixes with host bits in requests: `100.65.11.0/23` covers `100.65.10.0/24` too, which its author may not know.

use ipnet::IpNet;

/// Refuses any host bits.
pub fn exact(prefix: IpNet) -> Result<IpNet, String> {
    if prefix == prefix.trunc() {
        return Ok(prefix);
    }
    let mut longer =
        (prefix.prefix_len()..=prefix.max_prefix_len()).filter_map(|bits| IpNet::new(prefix.addr(), bits).ok());
    let from_there = longer.find(|net| *net == net.trunc()).unwrap_or(prefix);
    Err(format!(
        "{prefix} does not begin at a /{} boundary; use {} for {} to {}, or {from_there} for {} to {}",
        prefix.prefix_len(),
        prefix.trunc(),
        prefix.network(),
        prefix.broadcast(),
        from_there.network(),
        from_there.broadcast(),
    ))
}

/// The network of an interface's address, as in `10.0.0.5/24`. An address that ends in 0 was meant as the beginning of
/// a network, so it must be one.
pub fn network_of(prefix: IpNet) -> Result<IpNet, String> {
    let ends_in_zero = match prefix {
        IpNet::V4(prefix) => prefix.addr().octets()[3] == 0,
        IpNet::V6(prefix) => prefix.addr().segments()[7] == 0,
    };
    if ends_in_zero { exact(prefix) } else { Ok(prefix.trunc()) }
}
