//! When this node's weight and owner zones cannot take effect.

use roomkeeper_meta::{Format, MetaState};
use roomkeeper_planner::{is_needed_without_weight, owner_zones_warning};

use crate::node::Shared;

impl Shared {
    /// Whether this node keeps its former weight instead of 0. Before format 7, meta's leader may be of a release that takes all
    /// replicas from such a node, even if no other can hold them.
    pub(crate) fn withholds_weight(&self, state: &MetaState) -> bool {
        let node = self.identity.node;
        self.contacts.spec.weight == 0
            && state.format() < Format(7)
            && state.nodes.get(&node).is_some_and(|record| record.spec.weight > 0)
            && is_needed_without_weight(state, node)
    }

    /// The settings for placement that have no effect, for `status` and `doctor`.
    pub(crate) fn placement_warnings(&self) -> impl Iterator<Item = String> + use<> {
        let state = self.meta.state();
        let of_weight = self.withholds_weight(&state).then(|| {
            "weight = 0 takes effect after `roomkeeper upgrade finish`, because the cluster needs this node's replicas".to_owned()
        });
        of_weight.into_iter().chain(owner_zones_warning(&state, &self.tuning.owner_zones))
    }
}
