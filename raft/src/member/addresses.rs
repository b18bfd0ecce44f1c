//! What an operator tells a member about the others, and what it tells joining members.

use futures::{StreamExt, stream::FuturesUnordered};
use state_machine::MemberId;

use crate::{
    interface::error::ProposeError, member::cluster::Cluster, membership::join::SharedConfig,
    transport::address_book::split_address,
};

impl Cluster {
    /// Tells this member that another one is at this `host:port`, and returns which. Needs no quorum.
    pub async fn connect_to(&self, address: &str) -> Result<MemberId, ProposeError> {
        if split_address(address).is_none() {
            return Err(ProposeError::Impossible(format!("{address:?} is not host:port, such as 203.0.113.7:7443")));
        }
        let attempt =
            |member| async move { self.core.replica.dialer.try_address(member, address).await.map(|()| member) };
        let mut attempts: FuturesUnordered<_> = self.core.replica.others().into_iter().map(attempt).collect();
        let mut why = "the cluster has only this one".to_owned();
        while let Some(result) = attempts.next().await {
            match result {
                Ok(member) => return Ok(member),
                Err(failure) => why = failure.to_string(),
            }
        }
        Err(ProposeError::Impossible(format!(
            "no other member answers at {address} ({why}); check the address, and that its peer port is open"
        )))
    }
}

impl Cluster {
    /// Sets the configuration that joining members receive.
    pub fn set_shared_config(&self, shared_config: SharedConfig) {
        *self.core.membership.shared_config.lock().expect("nobody panics while holding it") = shared_config;
    }
}
