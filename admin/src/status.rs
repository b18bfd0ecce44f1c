//! Refusals and failures as HTTP statuses and the codes of Headscale's older API: one table.

use api::Empty;
use axum::{
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use limits::{
    body::BodyError,
    throttle::{Activity, Throttled},
};
use schemars::JsonSchema;
use serde::Serialize;
use state_machine::{Outcome, Refusal, access::Denial, codes};

use crate::backend::BackendError;

/// The numbers gRPC gave to kinds of failure; consoles of Headscale up to 0.29 find them in `code`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GrpcCode {
    Unknown = 2,
    InvalidArgument = 3,
    NotFound = 5,
    AlreadyExists = 6,
    PermissionDenied = 7,
    Unimplemented = 12,
    Unauthenticated = 16,
    ResourceExhausted = 8,
    FailedPrecondition = 9,
    Unavailable = 14,
}

/// The table for refusals.
pub fn of_refusal(refusal: &Refusal) -> (StatusCode, GrpcCode) {
    match refusal {
        Refusal::NotFound { .. } => (StatusCode::NOT_FOUND, GrpcCode::NotFound),
        Refusal::Taken { .. } | Refusal::NameInUse { .. } => (StatusCode::CONFLICT, GrpcCode::AlreadyExists),
        Refusal::Denied(Denial::InvalidCredential) => (StatusCode::UNAUTHORIZED, GrpcCode::Unauthenticated),
        Refusal::Denied(Denial::TooManyKeys { .. }) | Refusal::TooManyIdempotencyKeys => {
            (StatusCode::TOO_MANY_REQUESTS, GrpcCode::ResourceExhausted)
        }
        Refusal::Rejected { .. }
        | Refusal::Invalid { .. }
        | Refusal::NameIsAlias { .. }
        | Refusal::Denied(Denial::KeyTags { .. }) => (StatusCode::BAD_REQUEST, GrpcCode::InvalidArgument),
        Refusal::Denied(_) => (StatusCode::FORBIDDEN, GrpcCode::PermissionDenied),
        Refusal::IdempotencyKeyReused => (StatusCode::UNPROCESSABLE_ENTITY, GrpcCode::FailedPrecondition),
        Refusal::UserHasNodes { .. } => (StatusCode::BAD_REQUEST, GrpcCode::FailedPrecondition),
        Refusal::UserSuspended { .. } => (StatusCode::CONFLICT, GrpcCode::FailedPrecondition),
        Refusal::KeyUnknown => (StatusCode::NOT_FOUND, GrpcCode::NotFound),
        Refusal::KeyExpired => (StatusCode::BAD_REQUEST, GrpcCode::FailedPrecondition),
        Refusal::KeyUsed => (StatusCode::BAD_REQUEST, GrpcCode::FailedPrecondition),
        Refusal::WrongMachine => (StatusCode::CONFLICT, GrpcCode::FailedPrecondition),
        Refusal::TagsNotPermitted { .. } => (StatusCode::BAD_REQUEST, GrpcCode::InvalidArgument),
        Refusal::AddressesExhausted { .. } => (StatusCode::CONFLICT, GrpcCode::ResourceExhausted),
        Refusal::AddressTaken { .. } | Refusal::AddressOfService { .. } => {
            (StatusCode::CONFLICT, GrpcCode::AlreadyExists)
        }
        Refusal::AddressRejected { .. } | Refusal::AddressUnfit { .. } => {
            (StatusCode::BAD_REQUEST, GrpcCode::InvalidArgument)
        }
        Refusal::NameNotOwn { .. } => (StatusCode::FORBIDDEN, GrpcCode::PermissionDenied),
        Refusal::TooManyRecords { .. } => (StatusCode::TOO_MANY_REQUESTS, GrpcCode::ResourceExhausted),
        Refusal::TokenUnknown => (StatusCode::NOT_FOUND, GrpcCode::NotFound),
        Refusal::TokenExpired => (StatusCode::CONFLICT, GrpcCode::FailedPrecondition),
        Refusal::TokenUsed => (StatusCode::CONFLICT, GrpcCode::FailedPrecondition),
        Refusal::TokenOutdated => (StatusCode::CONFLICT, GrpcCode::FailedPrecondition),
        Refusal::RotationUnderWay { .. } => (StatusCode::CONFLICT, GrpcCode::FailedPrecondition),
        Refusal::SecretsChanged => (StatusCode::CONFLICT, GrpcCode::FailedPrecondition),
        Refusal::Changed { .. } => (StatusCode::PRECONDITION_FAILED, GrpcCode::FailedPrecondition),
        Refusal::AlreadyFounded | Refusal::Lock(_) => (StatusCode::CONFLICT, GrpcCode::FailedPrecondition),
        Refusal::NotFounded => (StatusCode::SERVICE_UNAVAILABLE, GrpcCode::Unavailable),
        Refusal::LoginOver => (StatusCode::NOT_FOUND, GrpcCode::NotFound),
        Refusal::PolicyRejected { .. } => (StatusCode::BAD_REQUEST, GrpcCode::InvalidArgument),
        Refusal::LevelTooLow { .. } | Refusal::ProgramTooOld { .. } | Refusal::UpgradeNotYet { .. } => {
            (StatusCode::CONFLICT, GrpcCode::FailedPrecondition)
        }
    }
}

/// The table for failures of the outside.
pub fn of_failure(failure: &BackendError) -> (StatusCode, GrpcCode) {
    match failure {
        BackendError::NoQuorum(_) => (StatusCode::SERVICE_UNAVAILABLE, GrpcCode::Unavailable),
        BackendError::OutcomeUnknown(_) => (StatusCode::SERVICE_UNAVAILABLE, GrpcCode::Unavailable),
        BackendError::InvalidRequest(_) | BackendError::NotReady(..) => {
            (StatusCode::CONFLICT, GrpcCode::FailedPrecondition)
        }
        BackendError::Refused(refusal) => of_refusal(refusal),
        BackendError::Stopped(_) => (StatusCode::SERVICE_UNAVAILABLE, GrpcCode::Unavailable),
        BackendError::WritesHalted(number, _) if *number == codes::NO_SPACE.number => {
            (StatusCode::INSUFFICIENT_STORAGE, GrpcCode::ResourceExhausted)
        }
        BackendError::WritesHalted(..) => (StatusCode::SERVICE_UNAVAILABLE, GrpcCode::FailedPrecondition),
    }
}

/// An error from `/api/v1`. It has the `code`, `message` and `details` fields of Headscale up to 0.29, and the `title`,
/// `status` and `detail` fields of Headscale 0.30 (RFC 9457).
#[derive(Serialize, JsonSchema)]
pub(crate) struct Problem {
    /// The gRPC status code.
    code: u32,
    message: String,
    details: [Empty; 0],
    title: &'static str,
    /// The HTTP status.
    status: u16,
    /// The same as `message`.
    detail: String,
    /// The error code, such as `HSR-1003`.
    hsr: String,
    /// The usual cause.
    why: &'static str,
    /// What to do next.
    next: &'static str,
}

/// An answer that says no.
#[derive(Clone, Debug, PartialEq)]
pub struct ApiError {
    status: StatusCode,
    code: GrpcCode,
    /// Its line in the table of codes.
    hsr: &'static codes::ErrorCode,
    message: String,
}

impl ApiError {
    /// The kind of failure, by gRPC's number.
    pub fn code(&self) -> GrpcCode {
        self.code
    }

    /// Its line in the table of codes.
    pub fn hsr(&self) -> &'static codes::ErrorCode {
        self.hsr
    }

    /// The text for people.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// The same error with a more specific message.
    pub fn saying(self, message: String) -> ApiError {
        ApiError { message, ..self }
    }

    /// The request itself is wrong; the text says what would be right.
    pub fn invalid(message: impl Into<String>) -> ApiError {
        ApiError {
            status: StatusCode::BAD_REQUEST,
            code: GrpcCode::InvalidArgument,
            hsr: &codes::INVALID,
            message: message.into(),
        }
    }

    /// Nothing there under that name.
    pub fn not_found(message: impl Into<String>) -> ApiError {
        ApiError {
            status: StatusCode::NOT_FOUND,
            code: GrpcCode::NotFound,
            hsr: &codes::NOT_FOUND,
            message: message.into(),
        }
    }

    /// It does not go together with how things are; `hsr` says more.
    pub fn unfit(hsr: &'static codes::ErrorCode, message: impl Into<String>) -> ApiError {
        ApiError { status: StatusCode::CONFLICT, code: GrpcCode::FailedPrecondition, hsr, message: message.into() }
    }

    /// The caller may look but not touch.
    pub fn forbidden(message: impl Into<String>) -> ApiError {
        ApiError {
            status: StatusCode::FORBIDDEN,
            code: GrpcCode::PermissionDenied,
            hsr: &codes::FORBIDDEN,
            message: message.into(),
        }
    }

    /// A user without an administrator's role has reached a limit.
    pub fn over_quota(message: impl Into<String>) -> ApiError {
        let (status, code) = (StatusCode::TOO_MANY_REQUESTS, GrpcCode::ResourceExhausted);
        ApiError { status, code, hsr: &codes::QUOTA, message: message.into() }
    }

    /// The caller has exceeded the limit for an activity.
    pub fn throttled(activity: Activity, throttled: Throttled) -> ApiError {
        let rate = activity.rate();
        if activity == Activity::SelfService {
            return ApiError::over_quota(format!("more than {} changes in a short time; wait a minute", rate.burst));
        }
        let message = format!("too many {}; try again in {} s", rate.what, throttled.retry_after_secs());
        ApiError { hsr: &codes::THROTTLED, ..ApiError::over_quota(message) }
    }

    /// The body is longer than anybody needs.
    pub fn too_large(message: impl Into<String>) -> ApiError {
        ApiError {
            status: StatusCode::PAYLOAD_TOO_LARGE,
            code: GrpcCode::InvalidArgument,
            hsr: &codes::TOO_LARGE,
            message: message.into(),
        }
    }

    /// Missing or invalid credentials.
    pub fn unauthorized(message: impl Into<String>) -> ApiError {
        ApiError {
            status: StatusCode::UNAUTHORIZED,
            code: GrpcCode::Unauthenticated,
            hsr: &codes::UNAUTHORIZED,
            message: message.into(),
        }
    }

    /// Others have it; this server has not.
    pub fn not_implemented(message: impl Into<String>) -> ApiError {
        ApiError {
            status: StatusCode::NOT_IMPLEMENTED,
            code: GrpcCode::Unimplemented,
            hsr: &codes::NOT_HERE,
            message: message.into(),
        }
    }

    /// No policy is set. Consoles and scripts know that by these words, status 500 and its code.
    pub fn no_policy() -> ApiError {
        const EXPLAINED: codes::ErrorCode = codes::ErrorCode {
            why: "no policy is set, so every node can reach every other node",
            next: "set one with: hsraft policy set --file FILE",
            ..codes::INTERNAL
        };
        ApiError { hsr: &EXPLAINED, ..ApiError::internal("acl policy not found") }
    }

    /// An outcome that does not belong to the command; only a mistake of ours can bring it.
    pub fn unexpected(outcome: Outcome) -> ApiError {
        ApiError::internal(format!("the state machine returned an unexpected outcome: {outcome:?}"))
    }

    /// Something is as it should not be on our side.
    pub fn internal(message: impl Into<String>) -> ApiError {
        ApiError {
            status: StatusCode::INTERNAL_SERVER_ERROR,
            code: GrpcCode::Unknown,
            hsr: &codes::INTERNAL,
            message: message.into(),
        }
    }
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> ApiError {
        let (status, code) = of_refusal(&refusal);
        ApiError { status, code, hsr: refusal.code(), message: refusal.to_string() }
    }
}

impl From<Denial> for ApiError {
    fn from(denial: Denial) -> ApiError {
        Refusal::from(denial).into()
    }
}

impl From<BackendError> for ApiError {
    fn from(failure: BackendError) -> ApiError {
        let (status, code) = of_failure(&failure);
        let hsr = match &failure {
            BackendError::NoQuorum(_) => &codes::NO_QUORUM,
            BackendError::OutcomeUnknown(_) => &codes::UNKNOWN_RESULT,
            BackendError::InvalidRequest(_) => &codes::UNFIT,
            BackendError::Refused(refusal) => refusal.code(),
            BackendError::Stopped(_) => &codes::STOPPED,
            BackendError::WritesHalted(number, _) | BackendError::NotReady(number, _) => {
                codes::ErrorCode::find(&number.to_string()).unwrap_or(&codes::UNFIT)
            }
        };
        let message = match failure {
            BackendError::NoQuorum(why) => {
                format!("the cluster has no quorum at the moment ({why}); nothing changed, try again")
            }
            BackendError::OutcomeUnknown(why) => {
                format!(
                    "no response in time ({why}); the change may or may not have been applied, so check before you try \
                     again"
                )
            }
            BackendError::InvalidRequest(why) | BackendError::NotReady(_, why) => why,
            BackendError::WritesHalted(_, why) => format!("no writes are accepted: {why}; reads still work"),
            BackendError::Refused(refusal) => refusal.to_string(),
            BackendError::Stopped(why) => format!("this member is not serving ({why}); use another member"),
        };
        ApiError { status, code, hsr, message }
    }
}

impl From<BodyError> for ApiError {
    fn from(error: BodyError) -> ApiError {
        let message = error.to_string();
        match error {
            BodyError::TooLarge(_) => ApiError::too_large(message),
            BodyError::Busy => ApiError { hsr: &codes::THROTTLED, ..ApiError::over_quota(message) },
            BodyError::TimedOut(_) => ApiError { status: StatusCode::REQUEST_TIMEOUT, ..ApiError::invalid(message) },
            BodyError::Incomplete => ApiError::invalid(message),
        }
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let body = Problem {
            code: self.code as u32,
            message: self.message.clone(),
            details: [],
            title: self.status.canonical_reason().unwrap_or("Error"),
            status: self.status.as_u16(),
            detail: self.message.clone(),
            hsr: self.hsr.to_string(),
            why: self.hsr.why,
            next: self.hsr.next,
        };
        let mut response = (self.status, axum::Json(body)).into_response();
        if self.status == StatusCode::SERVICE_UNAVAILABLE {
            response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        }
        // For APIs with other error formats.
        response.extensions_mut().insert(self);
        response
    }
}

#[cfg(test)]
mod tests {
    use state_machine::ObjectKind;

    use super::*;

    #[test]
    fn the_table() {
        let name = || "x".to_owned();
        let table = [
            (Refusal::NotFound { what: ObjectKind::User, name: name() }, 404, 5),
            (Refusal::Taken { what: ObjectKind::User, name: name() }, 409, 6),
            (Refusal::Invalid { what: ObjectKind::Name, why: name() }, 400, 3),
            (Refusal::UserHasNodes { nodes: 1 }, 400, 9),
            (Refusal::KeyUnknown, 404, 5),
            (Refusal::KeyExpired, 400, 9),
            (Refusal::KeyUsed, 400, 9),
            (Refusal::WrongMachine, 409, 9),
            (Refusal::TagsNotPermitted { tags: vec![] }, 400, 3),
            (Refusal::AddressesExhausted { prefix: name() }, 409, 8),
            (Refusal::AddressTaken { address: name(), node: state_machine::NodeId(1) }, 409, 6),
            (Refusal::AddressOfService { address: name(), service: name() }, 409, 6),
            (Refusal::NameInUse { name: name(), by: name() }, 409, 6),
            (Refusal::AddressUnfit { address: name(), why: name() }, 400, 3),
            (Refusal::NameNotOwn { own: name() }, 403, 7),
            (Refusal::TooManyRecords { most: 8 }, 429, 8),
            (Refusal::TokenUnknown, 404, 5),
            (Refusal::TokenExpired, 409, 9),
            (Refusal::TokenUsed, 409, 9),
            (Refusal::Changed { what: ObjectKind::Policy }, 412, 9),
            (Refusal::AlreadyFounded, 409, 9),
            (Refusal::NotFounded, 503, 14),
            (Refusal::LoginOver, 404, 5),
            (Refusal::PolicyRejected { why: name() }, 400, 3),
            (Refusal::LevelTooLow { needs: 3, at: 2 }, 409, 9),
            (Refusal::ProgramTooOld { has: 2, needs: 3 }, 409, 9),
            (Refusal::UpgradeNotYet { why: name() }, 409, 9),
        ];
        for (refusal, status, code) in table {
            let error = ApiError::from(refusal.clone());
            assert_eq!((error.status.as_u16(), error.code as u32), (status, code), "{refusal}");
            assert_eq!(error.message, refusal.to_string());
        }
    }

    #[test]
    fn an_absent_quorum_asks_to_come_back() {
        let response = ApiError::from(BackendError::NoQuorum("no leader".into())).into_response();
        assert_eq!(response.status(), 503);
        assert_eq!(response.headers()["retry-after"], "1");
    }
}
