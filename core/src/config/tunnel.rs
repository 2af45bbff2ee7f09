//! The setting `tunnel`: whether the HTTP port also carries native connections.
//!
//! Native requests bypass the rules that a proxy has for paths. So the tunnel is on by default only in a
//! cluster that was founded with it. The first configuration cannot say that, since servers of all versions
//! derive it from the same list of members. A further group does not know how home was founded, and begins
//! without the tunnel; its zones are reached through home.

use super::SharedConfig;

impl SharedConfig {
    /// Whether the servers of this group accept tunnels.
    pub fn allows_tunnel(&self, was_founded_with_tunnel: bool) -> bool {
        self.tunnel
            .unwrap_or(was_founded_with_tunnel && self.directory.is_home())
    }
}
