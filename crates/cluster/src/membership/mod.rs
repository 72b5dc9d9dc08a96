//! How a node founds or joins a cluster, and how nodes find each other's addresses.

pub(crate) mod addresses;
pub(crate) mod contacts;
pub(crate) mod founding;
pub(crate) mod identify;
pub(crate) mod join;
pub(crate) mod releases;
pub(crate) mod url_check;
