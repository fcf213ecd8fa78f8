//! Membership in the solicited-node groups of IPv6 vips.
//!
//! NICs, and switches with MLD snooping, pass a solicitation only to members of its group. If an ordinary IPv6 socket
//! joins the group, the kernel sets the filter of the interface and sends MLD reports to the switch. A packet socket
//! cannot do this.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use ironlb_host::essential_thread;
use ironlb_layer2_proto::packet::ndp::solicited_node_group;
use ironlb_model::{InterfaceName, Interfaces};
use socket2::{Domain, Socket, Type};
use tokio::sync::{mpsc, watch};
use tracing::warn;

pub(crate) const TASK: &str = "IPv6 multicast groups";

/// Time until the next attempt after a failure. Chosen: a change of the interfaces, the usual reason for success, ends
/// the wait.
const RETRY: Duration = Duration::from_secs(10);

/// A group, and the index of the interface on which it is joined.
type Membership = (u32, Ipv6Addr);

/// The groups that a process has joined. The kernel leaves them when the value is dropped.
///
/// The kernel limits the memory of a socket (sysctl `net.core.optmem_max`). A socket joins 2,340 groups with 128 KiB,
/// and 365 with 20 KiB, the default of older kernels (measured). 10,000 groups take a second (measured).
#[derive(Debug, Default)]
pub(crate) struct Groups {
    sockets: Vec<(Socket, BTreeSet<Membership>)>,
}

impl Groups {
    /// Leaves all other groups, and joins the missing ones.
    ///
    /// # Errors
    /// The first failure. `ENODEV` if an interface was removed, `EINVAL` if it has no IPv6. All other groups are
    /// joined.
    pub(crate) fn set(&mut self, wanted: &BTreeSet<Membership>) -> io::Result<()> {
        for (socket, joined) in &mut self.sockets {
            for (index, group) in joined.extract_if(.., |membership| !wanted.contains(membership)) {
                // Fails if the interface was removed. Then the kernel has left the group.
                let _ = socket.leave_multicast_v6(&group, index);
            }
        }
        self.sockets.retain(|(_, joined)| !joined.is_empty());

        let missing: Vec<Membership> =
            wanted.iter().filter(|membership| !self.has_joined(membership)).copied().collect();
        let mut outcome = Ok(());
        for membership in missing {
            outcome = outcome.and(self.join(membership));
        }
        outcome
    }

    /// Like [`Groups::set`], but first leaves the `forgotten` groups, so that the kernel reports them again.
    fn set_and_rejoin(&mut self, wanted: &BTreeSet<Membership>, forgotten: &BTreeSet<Membership>) -> io::Result<()> {
        // If a join fails here, the second call retries it.
        let _ = self.set(&(wanted - forgotten));
        self.set(wanted)
    }

    fn has_joined(&self, membership: &Membership) -> bool {
        self.sockets.iter().any(|(_, joined)| joined.contains(membership))
    }

    fn join(&mut self, (index, group): Membership) -> io::Result<()> {
        // The newest socket is the most likely to have room. A full socket fails with ENOMEM or ENOBUFS.
        for (socket, joined) in self.sockets.iter_mut().rev() {
            match socket.join_multicast_v6(&group, index) {
                Ok(()) => {
                    joined.insert((index, group));
                    return Ok(());
                }
                Err(error) if matches!(error.raw_os_error(), Some(libc::ENOMEM | libc::ENOBUFS)) => {}
                Err(error) => return Err(error),
            }
        }

        let socket = Socket::new(Domain::IPV6, Type::DGRAM, None)?;
        socket.join_multicast_v6(&group, index)?;
        self.sockets.push((socket, BTreeSet::from([(index, group)])));
        Ok(())
    }
}

/// The groups of these vips on the interface with this index. Vips with the same last 24 bits have one group.
pub(crate) fn groups_of(index: u32, vips: &BTreeSet<IpAddr>) -> impl Iterator<Item = Membership> {
    vips.iter().filter_map(move |vip| match vip {
        IpAddr::V4(_) => None,
        IpAddr::V6(vip) => Some((index, solicited_node_group(*vip))),
    })
}

fn wanted_groups(interfaces: &Interfaces, vips: &BTreeMap<InterfaceName, BTreeSet<IpAddr>>) -> BTreeSet<Membership> {
    let mut wanted = BTreeSet::new();
    for (name, vips) in vips {
        if let Some(interface) = interfaces.by_name.get(name)
            && interface.up
        {
            wanted.extend(groups_of(interface.index, vips));
        }
    }
    wanted
}

/// Joins the groups of all vips, on interfaces that are up. When an interface comes up or is created again, its groups
/// are joined again. The groups of vips that `rejoin` receives are left and joined again, because a switch may have
/// forgotten them.
///
/// This is not done by the threads that answer. The kernel can let a join wait for seconds while many pods start and
/// stop.
pub(crate) async fn follow(
    mut interfaces: watch::Receiver<Arc<Interfaces>>,
    mut vips: watch::Receiver<BTreeMap<InterfaceName, BTreeSet<IpAddr>>>,
    mut rejoin: mpsc::UnboundedReceiver<(InterfaceName, BTreeSet<IpAddr>)>,
) {
    let mut groups = Groups::default();
    let mut forgotten = BTreeSet::new();
    loop {
        let wanted = wanted_groups(&interfaces.borrow_and_update(), &vips.borrow_and_update());
        let to_rejoin = std::mem::take(&mut forgotten);

        // The blocking task needs to own the groups, and hands them back.
        let setting = tokio::task::spawn_blocking(move || {
            let outcome = essential_thread(TASK, || groups.set_and_rejoin(&wanted, &to_rejoin));
            (groups, outcome)
        });
        // Fails only when the runtime ends.
        let Ok((kept, outcome)) = setting.await else { return };
        groups = kept;
        if let Err(error) = &outcome {
            warn!(
                %error, retry = ?RETRY,
                "cannot join all multicast groups; clients behind some switches cannot reach the IPv6 Service addresses"
            );
        }

        let changed = tokio::select! {
            changed = interfaces.changed() => changed,
            changed = vips.changed() => changed,
            Some((name, vips)) = rejoin.recv() => {
                if let Some(interface) = interfaces.borrow().by_name.get(&name) {
                    forgotten.extend(groups_of(interface.index, &vips));
                }
                Ok(())
            }
            () = tokio::time::sleep(RETRY), if outcome.is_err() => Ok(()),
        };
        if changed.is_err() {
            return;
        }
    }
}
