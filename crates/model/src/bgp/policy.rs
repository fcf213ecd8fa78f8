//! The routing policy of a BgpConf. A policy changes or rejects routes before they are sent to the peers.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;

use regex::bytes::{Regex, RegexBuilder};
use serde::{Deserialize, Serialize};

use crate::{Asn, IpFamily, Prefix};

/// A policy. Every route passes `import` once, and `export` for each peer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    /// `import-policy-list`. As in GoBGP, our own routes pass this list, too.
    pub import: Chain,
    /// `export-policy-list`.
    pub export: Chain,
}

/// Statements in their order. The first one with a disposition decides.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Chain {
    /// The statements of all policies in the list, in order.
    pub statements: Vec<Statement>,
    /// The result if no statement decides.
    pub default: Disposition,
}

impl Default for Chain {
    fn default() -> Self {
        Self { statements: Vec::new(), default: Disposition::Accept }
    }
}

/// Whether a route is advertised.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Disposition {
    /// The route is advertised.
    Accept,
    /// The route is not advertised.
    Reject,
}

/// If a route meets all conditions, the actions change the route. Then the disposition decides, or the next statement
/// follows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Statement {
    /// The name, for messages.
    pub name: String,
    /// The route must meet all conditions. Without conditions the statement applies to every route.
    pub conditions: Vec<RouteCondition>,
    /// The changes, in order.
    pub actions: Vec<RouteAction>,
    /// `route-disposition`.
    pub disposition: Option<Disposition>,
}

/// How a condition uses its set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub enum MatchOption {
    /// At least one member matches.
    #[default]
    Any,
    /// Every member matches.
    All,
    /// No member matches.
    Invert,
}

impl MatchOption {
    /// True if the condition holds. `is_found` is true for each member that matches the route.
    pub fn holds<T>(self, members: &[T], is_found: impl Fn(&T) -> bool) -> bool {
        match self {
            Self::Any => members.iter().any(is_found),
            Self::All => !members.is_empty() && members.iter().all(is_found),
            Self::Invert => !members.iter().any(is_found),
        }
    }
}

/// A condition on a route.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RouteCondition {
    /// `match-prefix-set`.
    Prefix(MatchOption, Vec<PrefixRange>),
    /// `match-neighbor-set`: the address of the peer that gets the route.
    Neighbor(MatchOption, Vec<Prefix>),
    /// `as-path-length`.
    AsPathLength(Comparison, u32),
    /// `match-as-path-set`: the AS path as text, with a space between the numbers.
    AsPath(MatchOption, Vec<Pattern>),
    /// `match-community-set`: each as `high:low`.
    Community(MatchOption, Vec<Pattern>),
    /// `match-ext-community-set`: the sub-type, and `AS:number`.
    ExtCommunity(MatchOption, Vec<(u8, Pattern)>),
    /// `match-large-community-set`: each as `a:b:c`.
    LargeCommunity(MatchOption, Vec<Pattern>),
    /// `route-type`. Only `local` matches, because ironlb advertises only its own routes.
    IsLocal(bool),
    /// `next-hop-in-list`.
    NextHop(Vec<Prefix>),
    /// `afi-safi-in-list`.
    Family(BTreeSet<IpFamily>),
}

/// A prefix, and the lengths of the more specific prefixes that match.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PrefixRange {
    /// The prefix.
    pub prefix: Prefix,
    /// The shortest length.
    pub least: u8,
    /// The longest length.
    pub most: u8,
}

/// How numbers are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Comparison {
    /// Equal.
    Equal,
    /// Equal or greater.
    AtLeast,
    /// Equal or smaller.
    AtMost,
}

/// A change to a route.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RouteAction {
    /// `set-community`.
    Communities(SetOption, BTreeSet<u32>),
    /// `set-ext-community`: 8 bytes each (RFC 4360 section 2).
    ExtCommunities(SetOption, BTreeSet<[u8; 8]>),
    /// `set-large-community`.
    LargeCommunities(SetOption, BTreeSet<[u32; 3]>),
    /// `set-med` to a number.
    Med(u32),
    /// `set-med` with `+` or `-`: the difference.
    MedBy(i64),
    /// `set-as-path-prepend`: the AS number, and how often to prepend it. `None` means the first number of the path.
    Prepend(Option<Asn>, u8),
    /// `set-next-hop`. `None` means our own address of the session.
    NextHop(Option<IpAddr>),
    /// `set-local-pref`.
    LocalPref(u32),
}

/// How an action changes a set of communities.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum SetOption {
    /// Adds the members.
    Add,
    /// Removes the members.
    Remove,
    /// Replaces the set with the members.
    Replace,
}

impl SetOption {
    /// Changes `set`.
    pub fn change<T: Ord + Clone>(self, set: &mut BTreeSet<T>, members: &BTreeSet<T>) {
        match self {
            Self::Add => set.extend(members.iter().cloned()),
            Self::Remove => set.retain(|member| !members.contains(member)),
            Self::Replace => set.clone_from(members),
        }
    }
}

/// A regular expression. As in GoBGP, classes such as `\d` have only ASCII characters. Two expressions are equal if
/// their texts are equal.
#[derive(Clone, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Pattern(Regex);

impl Pattern {
    /// Compiles the expression.
    ///
    /// # Errors
    /// The text is not a regular expression, or the compiled expression needs more than 64 KiB.
    pub fn new(text: &str) -> Result<Self, String> {
        // 64 KiB, chosen: a set of hundreds of AS numbers fits, and no expression fills the speaker's memory.
        let built = RegexBuilder::new(text).unicode(false).size_limit(64 * 1024).build();
        built.map(Self).map_err(|error| match error {
            regex::Error::CompiledTooBig(_) => "it is too large".to_owned(),
            _ => "it is not a valid regular expression".to_owned(),
        })
    }

    /// True if the expression matches a part of the text.
    #[must_use]
    pub fn is_match(&self, text: &str) -> bool {
        self.0.is_match(text.as_bytes())
    }
}

impl TryFrom<String> for Pattern {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        Self::new(&text)
    }
}

impl From<Pattern> for String {
    fn from(pattern: Pattern) -> Self {
        pattern.0.as_str().to_owned()
    }
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        self.0.as_str() == other.0.as_str()
    }
}

impl Eq for Pattern {}

impl fmt::Debug for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "/{}/", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_of_an_empty_community_set_matches_no_route() {
        let route_has = |community: &&str| *community == "65000:1";

        assert!(MatchOption::All.holds(&["65000:1"], route_has));
        assert!(!MatchOption::All.holds(&[], route_has));
    }
}
