//! Compiles a document for a tailnet, as relations between classes of nodes.
//!
//! | module | content |
//! |---|---|
//! | [`indexed`] | the aliases of a document, and an index to find those of a node |
//! | [`classes`] | classes of nodes that all rules treat the same |
//! | [`relations`] | sources and targets of every rule, and who sees whom |
//! | [`sources`] [`filter`] | packet filters |
//! | [`ssh`] [`attributes`] [`routes`] | SSH rules, node attributes, routes |
//! | [`admission`] | which rules fit into the maps |
//! | [`services`] [`connectors`] | who may use which service, app connector and app route |
//! | [`explain`] | which rule allows a connection |

pub(crate) mod admission;
pub(crate) mod attributes;
pub(crate) mod bit_set;
pub(crate) mod classes;
pub(crate) mod connectors;
pub(crate) mod explain;
pub(crate) mod filter;
pub(crate) mod indexed;
pub(crate) mod relations;
pub(crate) mod routes;
pub(crate) mod services;
pub(crate) mod sources;
pub(crate) mod ssh;
