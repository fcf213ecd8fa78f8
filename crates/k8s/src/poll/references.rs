//! Reads the objects in the namespace of ironlb that BGP objects name: a ConfigMap with a policy file, and Secrets with
//! passwords.
//!
//! Both are read by name and never listed, so the role can be limited to these names. ironlb continues to use the last
//! valid content while an object cannot be read, is deleted or has a problem. So a session keeps its password while the
//! API server does not answer, and a policy still stops routes after a typing error.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ironlb_host::backoff::spread;
use ironlb_model::{BgpConf, BgpPeer, Issue, IssueReason, ObjectRef, Peering, Policy};
use ironlb_translate::{POLICY_KEY, policy};
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::api::GetParams;
use kube::{Api, Client, Resource};
use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::client::{REQUEST_TIMEOUT, WatchError};
use crate::sync::{Signal, locked, send_if_changed};

/// The pause between two reads. Chosen: a new password is used after this time, and a hundred speakers with two objects
/// each send only twenty requests a second.
pub(crate) const INTERVAL: Duration = Duration::from_secs(10);

/// The pause after a failed read.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The longest key for TCP MD5 (`TCP_MD5SIG_MAXKEYLEN`).
const MAX_PASSWORD: usize = 80;

/// The names, each with the generation of the object that contains it. A new generation causes a read at once.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Wanted {
    policy: Option<(String, i64)>,
    passwords: BTreeMap<PasswordName, i64>,
}

/// The name of a Secret, and a key in it.
type PasswordName = (String, String);

#[derive(Default)]
struct Read {
    policy: Option<PolicyReading>,
    passwords: BTreeMap<PasswordName, PasswordReading>,
}

#[derive(PartialEq)]
struct PolicyReading {
    /// The last valid policy.
    policy: Option<Arc<Policy>>,
    issues: Vec<Issue>,
}

#[derive(Default, PartialEq)]
struct PasswordReading {
    /// The last valid password.
    known: Option<Arc<str>>,
    trouble: Option<NoPassword>,
}

/// Reads the named objects periodically.
pub(crate) struct References {
    wanted: watch::Sender<Wanted>,
    read: Mutex<Read>,
    trouble: Mutex<Option<String>>,
    namespace: String,
    signal: Signal,
}

impl std::fmt::Debug for References {
    /// Without the contents, because they include passwords.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("References").field("wanted", &*self.wanted.borrow()).finish_non_exhaustive()
    }
}

/// Why a speaker has no password for a key of a Secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoPassword {
    /// The API server has not answered for this Secret yet, or no BgpPeer names the key. Has its name, and the last
    /// error if there is one.
    #[error("waiting to read Secret {0}")]
    Unread(String),
    /// The administrator must act.
    #[error("{0}")]
    Unusable(String),
}

impl References {
    pub(crate) fn start(
        client: Client,
        namespace: &str,
        signal: Signal,
        tasks: &mut JoinSet<&'static str>,
    ) -> Arc<Self> {
        let (wanted, mut changes) = watch::channel(Wanted::default());
        let namespace = namespace.to_owned();
        let references =
            Arc::new(Self { wanted, read: Mutex::default(), trouble: Mutex::default(), namespace, signal });

        let shared = Arc::clone(&references);
        tasks.spawn(async move {
            loop {
                let wanted = changes.borrow_and_update().clone();
                let is_answered = shared.read_all(&client, &wanted).await;
                let pause = if is_answered { INTERVAL } else { RETRY_INTERVAL };
                let is_idle = wanted == Wanted::default();
                tokio::select! {
                    // `shared` holds the sender, so this never returns an error.
                    _ = changes.changed() => (),
                    () = tokio::time::sleep(spread(pause)), if !is_idle => (),
                }
            }
        });
        references
    }

    /// Sets which objects to read. Only speakers read passwords (`with_passwords`).
    pub(crate) fn set_wanted(
        &self,
        confs: &BTreeMap<String, Arc<BgpConf>>,
        peers: &BTreeMap<String, Arc<BgpPeer>>,
        with_passwords: bool,
    ) {
        let policy =
            confs.values().find_map(|conf| Some((conf.local_config.as_ref()?.policy.clone()?, conf.generation)));
        let passwords = if with_passwords { named_passwords(peers) } else { BTreeMap::new() };
        send_if_changed(&self.wanted, Wanted { policy, passwords });
    }

    /// True if a BgpConf names a policy that was never read. Without it, ironlb would advertise routes that the policy
    /// stops.
    pub(crate) fn is_awaited(&self) -> bool {
        self.wanted.borrow().policy.is_some() && self.lock().policy.is_none()
    }

    pub(crate) fn trouble(&self) -> Option<String> {
        locked(&self.trouble).clone()
    }

    /// The policy that is used now. After a new name, the old policy is used until the new one is read.
    pub(crate) fn policies(&self) -> BTreeMap<String, Arc<Policy>> {
        let name = self.wanted.borrow().policy.as_ref().map(|(name, _)| name.clone());
        let policy = self.lock().policy.as_ref().and_then(|reading| reading.policy.clone());
        name.zip(policy).into_iter().collect()
    }

    pub(crate) fn issues(&self) -> Vec<Issue> {
        if self.wanted.borrow().policy.is_none() {
            return Vec::new();
        }
        self.lock().policy.as_ref().map_or_default(|reading| reading.issues.clone())
    }

    /// The password under this name and key.
    pub(crate) fn password(&self, name: &str, key: &str) -> Result<Arc<str>, NoPassword> {
        let read = self.lock();
        match read.passwords.get(&(name.to_owned(), key.to_owned())) {
            Some(PasswordReading { known: Some(password), .. }) => Ok(Arc::clone(password)),
            Some(PasswordReading { trouble: Some(trouble), .. }) => Err(trouble.clone()),
            _ => Err(NoPassword::Unread(format!("{}/{name}", self.namespace))),
        }
    }

    /// Why the Secret has no usable password under this key now, even if the last one is still in use.
    pub(crate) fn why_unusable(&self, name: &str, key: &str) -> Option<String> {
        match &self.lock().passwords.get(&(name.to_owned(), key.to_owned()))?.trouble {
            Some(NoPassword::Unusable(why)) => Some(why.clone()),
            Some(NoPassword::Unread(_)) | None => None,
        }
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Read> {
        locked(&self.read)
    }

    /// Reads everything once. Returns false if the API server did not answer.
    async fn read_all(&self, client: &Client, wanted: &Wanted) -> bool {
        let policy_result = self.read_policy(client, wanted).await;
        let are_secrets_answered = self.read_passwords(client, wanted).await;

        self.forget_unwanted(wanted);
        *locked(&self.trouble) = policy_result.as_ref().err().map(ToString::to_string);
        policy_result.is_ok() && are_secrets_answered
    }

    /// Fails only if the API server did not answer.
    async fn read_policy(&self, client: &Client, wanted: &Wanted) -> Result<(), WatchError> {
        if let Some((name, _)) = &wanted.policy {
            let found = self.get::<ConfigMap>(client, name).await?;
            self.update_policy(name, found);
        }
        Ok(())
    }

    /// Reads each Secret once. Returns false if the API server did not answer.
    async fn read_passwords(&self, client: &Client, wanted: &Wanted) -> bool {
        let mut is_answered = true;
        let secrets: BTreeSet<&String> = wanted.passwords.keys().map(|(name, _)| name).collect();
        for name in secrets {
            let found = self.get::<Secret>(client, name).await;
            is_answered &= found.is_ok();
            let keys = wanted.passwords.keys().filter(|(secret, _)| secret == name).map(|(_, key)| key.as_str());
            self.update_passwords(name, keys, &found);
        }

        is_answered
    }

    /// [`get`], but a refusal is an inner error too, because the administrator must act.
    async fn get<K>(&self, client: &Client, name: &str) -> Result<Result<K, String>, WatchError>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + DeserializeOwned + std::fmt::Debug,
    {
        let kind = K::kind(&());
        let namespace = &self.namespace;
        match get(client, namespace, name).await {
            Err(WatchError::Refused { code: 403, .. }) if kind == "Secret" => Ok(Err(format!(
                "speakers are not allowed to read Secret {name} in namespace {namespace}: add {name} to the chart \
                 value speaker.passwordSecrets, or put the password into a Secret that is listed there"
            ))),
            // A 429 (too many requests) says nothing about the object.
            Err(WatchError::Refused { code: 400..=428 | 430..=499, message }) => {
                Ok(Err(format!("{kind} {name} in namespace {namespace} cannot be read: {message}")))
            }
            answer => answer,
        }
    }

    fn update_policy(&self, name: &str, found: Result<ConfigMap, String>) {
        let (policy, issues) = parse_policy(name, found);

        let mut read = self.lock();
        let last = read.policy.as_ref().and_then(|reading| reading.policy.clone());
        let reading = PolicyReading { policy: policy.map(Arc::new).or(last), issues };
        if read.policy.as_ref() != Some(&reading) {
            read.policy = Some(reading);
            self.signal.raise();
        }
    }

    fn update_passwords<'a>(
        &self,
        name: &str,
        keys: impl Iterator<Item = &'a str>,
        found: &Result<Result<Secret, String>, WatchError>,
    ) {
        let mut read = self.lock();
        for key in keys {
            let reading = match found {
                Ok(Ok(secret)) => parse_password(secret, key)
                    .map_err(|message| NoPassword::Unusable(format!("Secret {name} {message}"))),
                Ok(Err(message)) => Err(NoPassword::Unusable(message.clone())),
                // This says nothing about the Secret, so it must end no session.
                Err(error) => Err(NoPassword::Unread(format!("{}/{name}: {error}", self.namespace))),
            };

            let before = read.passwords.entry((name.to_owned(), key.to_owned())).or_default();
            let after = match reading {
                // A request without an answer must not end the warning.
                Err(NoPassword::Unread(_)) if matches!(before.trouble, Some(NoPassword::Unusable(_))) => continue,
                Ok(password) => PasswordReading { known: Some(password), trouble: None },
                Err(error) => PasswordReading { known: before.known.clone(), trouble: Some(error) },
            };
            if *before == after {
                continue;
            }

            if let Some(error) = &after.trouble
                && after.trouble != before.trouble
            {
                let next_step = if after.known.is_some() { "still using the last one" } else { "trying again" };
                tracing::warn!(secret = name, key, %error, "cannot read a password; {next_step}");
            }
            *before = after;
            self.signal.raise();
        }
    }

    fn forget_unwanted(&self, wanted: &Wanted) {
        let mut read = self.lock();
        read.passwords.retain(|name, _| wanted.passwords.contains_key(name));
        if wanted.policy.is_none() {
            read.policy = None;
        }
    }
}

/// Reads one object. The outer error: the API server refused the request, or did not answer. The inner error: there is
/// no such object.
async fn get<K>(client: &Client, namespace: &str, name: &str) -> Result<Result<K, String>, WatchError>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + DeserializeOwned + std::fmt::Debug,
{
    let api: Api<K> = Api::namespaced(client.clone(), namespace);
    let kind = K::kind(&());

    // The API server may answer from its cache.
    let answer = timeout(REQUEST_TIMEOUT, api.get_with(name, &GetParams::any())).await;
    match answer.map_err(|_| WatchError::Timeout(REQUEST_TIMEOUT))? {
        Ok(object) => Ok(Ok(object)),
        Err(kube::Error::Api(status)) if status.code == 404 => {
            Ok(Err(format!("there is no {kind} {name} in namespace {namespace}")))
        }
        // Another attempt cannot succeed, so nothing may wait for one.
        Err(kube::Error::BuildRequest(_)) => {
            Ok(Err(format!("invalid name {name:?}: write only the name of a {kind} in namespace {namespace}")))
        }
        Err(error) => Err(error.into()),
    }
}

/// The passwords that the peers take from Secrets. Each has the sum of its peers' generations, which changes when any
/// of these peers does.
fn named_passwords(peers: &BTreeMap<String, Arc<BgpPeer>>) -> BTreeMap<PasswordName, i64> {
    let mut passwords = BTreeMap::new();
    for peer in peers.values() {
        if let Some((name, key)) = peer.peering.as_ref().and_then(Peering::password_secret) {
            *passwords.entry((name.to_owned(), key.to_owned())).or_default() += peer.generation;
        }
    }
    passwords
}

/// The effect of a policy that cannot be read. A speaker without a policy gives this text as the reason why it
/// advertises nothing.
const POLICY_FALLBACK: &str = "until this is corrected, speakers use the last policy that they read, \
    and a speaker without one advertises nothing";

/// Reads the policy once, and returns its mistakes. A failed request says nothing about the policy, so it returns none.
pub(crate) async fn check_policy(client: &Client, namespace: &str, name: &str) -> Vec<Issue> {
    let Ok(found) = get(client, namespace, name).await else { return Vec::new() };
    let (_, issues) = parse_policy(name, found);
    issues
}

fn parse_policy(name: &str, found: Result<ConfigMap, String>) -> (Option<Policy>, Vec<Issue>) {
    let (policy, mut issues) = match found.and_then(|map| policy_text(name, map)) {
        Ok(text) => policy(name, &text),
        Err(message) => (None, vec![policy_issue(message)]),
    };
    if policy.is_none() {
        issues.push(policy_issue(POLICY_FALLBACK.to_owned()));
    }
    (policy, issues)
}

fn policy_text(name: &str, map: ConfigMap) -> Result<String, String> {
    let text = map.data.and_then(|mut data| data.remove(POLICY_KEY));
    text.ok_or_else(|| format!("ConfigMap {name} has no key {POLICY_KEY}"))
}

/// An issue of the whole file.
fn policy_issue(message: String) -> Issue {
    Issue {
        object: ObjectRef::BgpConf(ironlb_api::names::BGP_CONF_NAME.to_owned()),
        field: "spec.policy".to_owned(),
        reason: IssueReason::InvalidField,
        message,
    }
}

/// The password under the key, as a router uses it.
fn parse_password(secret: &Secret, key: &str) -> Result<Arc<str>, String> {
    let bytes = secret.data.as_ref().and_then(|data| data.get(key)).ok_or_else(|| format!("has no key {key}"))?;
    let text = std::str::from_utf8(&bytes.0).map_err(|_| format!("has a value that is not UTF-8 under key {key}"))?;
    // Files end with a line break, and a router cannot have one in its password.
    let text = text.trim_end_matches(['\r', '\n']);
    match text.len() {
        0 => Err(format!("has an empty value under key {key}")),
        1..=MAX_PASSWORD => Ok(text.into()),
        long => Err(format!("has {long} bytes under key {key}; TCP MD5 accepts at most {MAX_PASSWORD}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use k8s_openapi::ByteString;

    fn secret(text: &[u8]) -> Secret {
        let data = BTreeMap::from([("password".to_owned(), ByteString(text.to_vec()))]);
        Secret { data: Some(data), ..Secret::default() }
    }

    #[test]
    fn password_must_be_valid_for_a_router() {
        assert_eq!(parse_password(&secret(b"sesame\n"), "password").as_deref(), Ok("sesame"));
        for (text, key, message) in [
            (&b"sesame"[..], "other", "has no key other"),
            (b"\n", "password", "has an empty value under key password"),
            (b"\xff", "password", "has a value that is not UTF-8 under key password"),
            (&[b'a'; 81], "password", "has 81 bytes under key password; TCP MD5 accepts at most 80"),
        ] {
            assert_eq!(parse_password(&secret(text), key), Err(message.to_owned()));
        }
    }

    fn references() -> References {
        let wanted = watch::channel(Wanted::default()).0;
        let (read, trouble) = (Mutex::default(), Mutex::default());
        References { wanted, read, trouble, namespace: "ns".to_owned(), signal: Signal::default() }
    }

    #[test]
    fn last_password_stays_after_its_secret_is_deleted() {
        let references = references();
        assert_eq!(references.password("s", "password"), Err(NoPassword::Unread("ns/s".to_owned())));
        references.update_passwords("s", ["password"].into_iter(), &Ok(Err("there is no Secret s".to_owned())));
        assert_eq!(references.password("s", "password"), Err(NoPassword::Unusable("there is no Secret s".to_owned())));
        references.update_passwords("s", ["password"].into_iter(), &Ok(Ok(secret(b"one"))));
        references.update_passwords("s", ["password"].into_iter(), &Ok(Err("there is no Secret s".to_owned())));
        assert_eq!(references.password("s", "password").as_deref(), Ok("one"));
        assert_eq!(references.why_unusable("s", "password").as_deref(), Some("there is no Secret s"));
        references.forget_unwanted(&Wanted::default());
        assert!(references.password("s", "password").is_err());
    }

    #[test]
    fn a_request_without_an_answer_leaves_a_new_secret_unread() {
        let refusal = |code| WatchError::from(kube::core::Status { code, ..Default::default() });
        for error in [WatchError::Timeout(REQUEST_TIMEOUT), refusal(429), refusal(503)] {
            let (references, expected) = (references(), NoPassword::Unread(format!("ns/s: {error}")));
            references.update_passwords("s", ["password"].into_iter(), &Err(error));
            assert_eq!(references.password("s", "password"), Err(expected));
        }
    }

    #[test]
    fn request_without_an_answer_neither_begins_nor_ends_the_warning() {
        let references = references();
        let why_after = |found| {
            references.update_passwords("s", ["password"].into_iter(), &found);
            references.why_unusable("s", "password")
        };
        let timeout = || Err(WatchError::Timeout(REQUEST_TIMEOUT));

        assert_eq!(why_after(timeout()), None);
        assert_eq!(why_after(Ok(Ok(secret(b"one")))), None);
        assert_eq!(why_after(timeout()), None);
        assert_eq!(why_after(Ok(Ok(Secret::default()))).as_deref(), Some("Secret s has no key password"));
        assert_eq!(why_after(timeout()).as_deref(), Some("Secret s has no key password"));
        assert_eq!(why_after(Ok(Ok(secret(b"one")))), None);
    }

    #[test]
    fn unreadable_policy_is_an_issue_and_the_last_one_stays() {
        let references = references();
        references.wanted.send_replace(Wanted { policy: Some(("p".to_owned(), 1)), passwords: BTreeMap::new() });
        assert!(references.is_awaited());

        references.update_policy("p", Err("there is no ConfigMap p".to_owned()));
        assert!(!references.is_awaited() && references.policies().is_empty());
        let message =
            |references: &References| references.issues().into_iter().map(|issue| issue.message).collect::<Vec<_>>();
        assert_eq!(message(&references), ["there is no ConfigMap p", POLICY_FALLBACK]);

        let map = |text: &str| ConfigMap {
            data: Some(BTreeMap::from([(POLICY_KEY.to_owned(), text.to_owned())])),
            ..ConfigMap::default()
        };
        references.update_policy("p", Ok(map("[zebra]\nenabled = true\n")));
        assert_eq!(references.policies().keys().collect::<Vec<_>>(), ["p"]);
        assert!(
            message(&references).len() == 1 && message(&references)[0].contains("zebra"),
            "{:?}",
            message(&references)
        );

        let in_force = references.policies();
        for problem in
            [Err("there is no ConfigMap p".to_owned()), Ok(ConfigMap::default()), Ok(map("= [")), Ok(map("[zebr]"))]
        {
            references.update_policy("p", problem.clone());
            assert_eq!(references.policies(), in_force, "{problem:?}: the last valid policy is still used");
            assert_eq!(message(&references).last().map(String::as_str), Some(POLICY_FALLBACK), "{problem:?}");
        }

        references
            .update_policy("p", Ok(map("[global.apply-policy.config]\ndefault-export-policy = \"reject-route\"")));
        assert!(references.policies() != in_force && message(&references).is_empty());
    }
}
