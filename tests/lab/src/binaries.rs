//! The directory of the site's programs.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::owner::cache_directory;

/// The directory that `scripts/programs.sh` fills.
#[derive(Debug, Clone)]
pub(crate) struct Binaries {
    directory: PathBuf,
}

impl Binaries {
    /// The directory `IRONLB_LAB_BIN`, or the one with the default version in the user's cache.
    pub(crate) fn find() -> Result<Self> {
        let directory = match std::env::var_os("IRONLB_LAB_BIN") {
            Some(directory) => PathBuf::from(directory),
            None => cache_directory()?.join("bin/default"),
        };
        for path in ["kube-apiserver", "kubelet", "kubectl", "etcd", "helm"].map(|name| directory.join(name)) {
            ensure!(path.is_file(), "{} is missing (`make lab-bin` downloads it)", path.display());
        }
        Ok(Self { directory })
    }

    /// The path of a program: in this directory, or else in the directories of the distribution.
    pub(crate) fn path(&self, name: &str) -> String {
        let found = std::env::split_paths(&self.search_path())
            .map(|directory| directory.join(name))
            .find(|path| path.is_file());
        found.map_or_else(|| name.to_owned(), |path| path.display().to_string())
    }

    /// PATH for the site's processes: this directory, then the distribution's directories (containerd, runc, nft,
    /// iptables).
    pub(crate) fn search_path(&self) -> String {
        format!("{}:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", self.directory.display())
    }

    /// The minor version of Kubernetes: 34 for 1.34.3.
    pub(crate) fn minor_version(&self) -> Result<u32> {
        let output = Command::new(self.path("kubelet")).arg("--version").output().context("kubelet")?;
        let text = String::from_utf8_lossy(&output.stdout);
        text.split('.')
            .nth(1)
            .and_then(|minor| minor.parse().ok())
            .with_context(|| format!("kubelet --version: {text}"))
    }
}
