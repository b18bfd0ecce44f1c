//! The keys that a running member holds, and their replacement.

pub mod completion;
pub mod renewal;
pub mod rotation;

use std::sync::Arc;

use state_machine::State;
use tokio::sync::{mpsc, oneshot};
use zeroize::Zeroizing;

use crate::{
    encoding::Blob,
    engine::replica::Replica,
    interface::error::StartError,
    pki::renewal::{CaTrust, RenewalRequest, RenewedCertificate},
    requests::Requests,
    sealing::{keyring::Keyring, unseal},
    storage::{
        identity::{Identity, MemberDir},
        run_blocking,
    },
};

pub struct Keys {
    pub replica: Arc<Replica>,
    pub requests: Arc<Requests>,
    pub sealing: Keyring,
    /// What the identity file contains; locked while that is written.
    pub identity: tokio::sync::Mutex<Identity>,
    /// The CA of this member's certificate at start; State has later ones.
    pub authority: Vec<u8>,
    /// Requests for a new certificate of this member.
    pub renewals: mpsc::Sender<RenewalRequest>,
}

impl Keys {
    /// A secret of the cluster, unsealed from the latest State.
    pub fn secret(&self, name: &str) -> Option<Zeroizing<Vec<u8>>> {
        let state = self.replica.latest.borrow().clone();
        // States of before this member's admission may be sealed with a key that was replaced since.
        state.member(self.replica.me)?;
        unseal(&self.sealing.of(&state), &state, name)
    }

    /// Trusted CAs, and the one that signs new certificates.
    pub fn trust(&self, state: &State) -> CaTrust {
        let authority = Blob(self.authority.clone().into());
        CaTrust::of(state, &Identity { authority, ..Identity::default() })
    }

    /// A new certificate for this member.
    pub async fn renew_here(&self) -> Result<RenewedCertificate, String> {
        let (request, answer) = oneshot::channel();
        self.renewals.send(request).await.map_err(|_| "this member is shutting down".to_owned())?;
        answer.await.map_err(|_| "this member is shutting down".to_owned())?
    }

    /// Replaces the identity file. The caller has locked [`Keys::identity`].
    pub async fn store_identity(&self, identity: &Identity) -> Result<(), StartError> {
        let (disk, folder, identity) =
            (self.replica.world.disk.clone(), self.replica.quarantine_report.folder.clone(), identity.clone());
        // The directory stays locked until the file is written, also if the member stops meanwhile.
        let log = self.replica.log.upgrade().ok_or_else(|| StartError::engine("this member has stopped"))?;
        let write = move || {
            let _locked = log;
            MemberDir { disk: &*disk, folder: &folder }.put_identity(&identity)
        };
        run_blocking(&self.replica.world.disk, write).await.map_err(StartError::engine)?
    }
}
