# MAINTAINING.md lists the versions that are updated by hand.
version: 2
updates:
  - package-ecosystem: cargo
    # The fuzz targets depend on crates of the workspace, but have their own lock file.
    directories: [/, /fuzz]
    schedule:
      interval: weekly
    # A compromised release is usually withdrawn within days.
    cooldown:
      default-days: 7
    commit-message:
      prefix: deps
    groups:
      # The crates of each of these two groups share types, so they compile only in matching versions.
      kubernetes:
        patterns: [kube, kube-*, k8s-openapi, schemars]
      netlink:
        patterns: [rtnetlink, netlink-*]
      others:
        update-types: [minor, patch]

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: weekly
    cooldown:
      default-days: 7
    commit-message:
      prefix: ci
    groups:
      actions:
        patterns: ["*"]
