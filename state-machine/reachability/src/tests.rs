//! `why`, `reach` and `impact` against the maps that are sent.
//!
//! | file | content |
//! |---|---|
//! | `clients.rs` | the oracle: passes packets between clients that know only the JSON of their maps |
//! | `agreement.rs` | the property test |
//! | `services.rs` | its part about services and the domains of app connectors |
//! | `review.rs` | the property test of `access`, `matrix` and `why` for groups |
//! | `export.rs` | the property test of exports to Headscale |
//! | `examples.rs`, `offers.rs` | single cases, with the texts that people see |

mod agreement;
mod clients;
mod examples;
mod export;
mod offers;
mod review;
mod services;

use crate::testing::{generator, tailnet};
