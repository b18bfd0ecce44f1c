//! `why`, `reach` and `impact` against the maps that are sent.
//!
//! | file | content |
//! |---|---|
//! | `tailnet.rs` | builds a state by commands |
//! | `generator.rs` | random tailnets and policies |
//! | `clients.rs` | the oracle: passes packets between clients that know only the JSON of their maps |
//! | `agreement.rs` | the property test |
//! | `examples.rs` | single cases, with the texts that people see |

mod agreement;
mod clients;
mod examples;
mod generator;
mod tailnet;
