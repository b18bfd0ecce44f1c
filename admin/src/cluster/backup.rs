//! A whole backup over the API, and the key that opens it.

use api::{Empty, transfer::SavedBackup};
use axum::{Extension, Json as Reply};
use base64::{Engine, prelude::BASE64_STANDARD};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    caller::Caller,
    context::Api,
    request::{Json, Shared},
    status::ApiError,
};

/// `GET /cluster/backup`: the state as it certainly is now. Secrets in it are sealed.
pub(crate) async fn save(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
) -> Result<Reply<SavedBackup>, ApiError> {
    let has_recovery_key = api.current().await?.recovery_fingerprint().is_some();
    tracing::info!(by = caller.by, "backup requested");
    let (file, bytes) = api.backend.full_backup()?;
    Ok(Reply(SavedBackup { file, data: BASE64_STANDARD.encode(bytes), has_recovery_key }))
}

/// A recovery key.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct RecoveryKeyBody {
    key: String,
}

/// `POST /cluster/recovery-key`: shown this once.
pub(crate) async fn create_key(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(_): Json<Empty>,
) -> Result<Reply<RecoveryKeyBody>, ApiError> {
    tracing::info!(by = caller.by, "creating a new recovery key");
    let key = api.backend.create_recovery_key(api.proposer(&caller)).await?;
    Ok(Reply(RecoveryKeyBody { key }))
}

/// `POST /cluster/recovery-key/confirm`.
pub(crate) async fn confirm_key(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(message): Json<RecoveryKeyBody>,
) -> Result<Reply<Empty>, ApiError> {
    match api.backend.confirm_recovery_key(&message.key, api.proposer(&caller)).await?? {
        true => Ok(Reply(Empty {})),
        false => Err(ApiError::invalid(
            "this is not the current recovery key: check it for typos, or create a new one with: hsraft key recovery \
             create",
        )),
    }
}
