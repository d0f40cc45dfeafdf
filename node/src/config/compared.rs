//! Says for each setting whether it must be equal on all nodes.
//!
//! Each section is taken apart without `..`, so a new setting does not compile until it is named here. Either add it to the
//! comparison, or write `name: _` below the reason why nodes may differ. Compare the thing itself: a key and not the name of its
//! variable, a file's content and not its path, a set and not a list.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use quorate_http::auth::config::{AuthConfig, IntrospectionConfig, IssuerConfig, SignInConfig};
use quorate_service::api::UsageLimits;
use quorate_service::jobs::settings::{ARCHIVE, BACKUP, ComparedSettings, UPLOAD_STORE};
use quorate_service::operations::OperatedBy;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::changes::is_live;
use super::{
    BackupConfig, ClusterConfig, ClusterSecret, Config, EmailConfig, EvaluatorConfig, HealthLimits, NoticesConfig,
    Notifications, Organization, RetentionConfig,
};

type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

/// What a node uses that has started with one version of the settings, and has reloaded another.
pub fn compared_settings(started: &Config, reloaded: &Config, environment: Environment<'_>) -> ComparedSettings {
    let mut used = Comparison::of(started, environment);
    used.digests.retain(|name, _| !is_live(name));
    used.digests.extend(Comparison::of(reloaded, environment).digests.into_iter().filter(|(name, _)| is_live(name)));
    used
}

struct Comparison<'a> {
    settings: ComparedSettings,
    environment: Environment<'a>,
}

impl<'a> Comparison<'a> {
    fn of(config: &Config, environment: Environment<'a>) -> ComparedSettings {
        let mut comparison = Self { settings: ComparedSettings::default(), environment };
        comparison.config(config);
        comparison.settings
    }

    fn add(&mut self, name: &str, value: &dyn Debug) {
        self.settings.digests.insert(name.to_owned(), Sha256::digest(format!("{value:?}")).into());
    }

    fn add_secret(&mut self, name: &str, variable: Option<&String>) {
        let secret = variable.and_then(|variable| (self.environment)(variable));
        self.add(name, &secret);
    }

    fn add_store(&mut self, name: &str, url: Option<&String>) {
        self.settings.stores.extend(url.map(|url| (name.to_owned(), url.clone())));
    }

    fn config(&mut self, config: &Config) {
        let Config {
            // They describe one machine, and how it is reached.
            data_dir: _,
            listen: _,
            admin_listen: _,
            admin_tls: _,
            tls: _,
            public_url: _,
            allowed_hosts: _,
            trusted_proxies: _,
            stop_delay_s: _,
            fair_sharing: _,
            log: _,
            tracing: _,
            // Compared below, by the organization that it results in.
            operated_by: _,
            shards,
            cluster,
            lease_s,
            repeated_leases,
            spread_work,
            run_data_bytes_max,
            upload_bytes_max,
            upload_store,
            file_url_ttl_s,
            allowed_origins,
            operator_group,
            organizations,
            limits,
            // The times are rules that the nodes agree on, and the longest counts.
            retention: RetentionConfig { ended_runs: _, unused_uploads: _, archive },
            notifications: Notifications { webhook_url, secret_env, private_addresses, private_receivers },
            notices: NoticesConfig { email },
            evaluator,
            backup,
            watch,
            auth,
        } = config;
        let operated_by = match config.operated_by() {
            OperatedBy::Setting(organization) | OperatedBy::OnlyOrganization(organization) => Some(organization),
            OperatedBy::Nobody => None,
        };
        self.add("operated_by", &operated_by);
        self.add("shards", shards);
        self.add("lease_s", lease_s);
        self.add("repeated_leases", repeated_leases);
        self.add("spread_work", spread_work);
        self.add("run_data_bytes_max", run_data_bytes_max);
        self.add("upload_bytes_max", upload_bytes_max);
        self.add("file_url_ttl_s", file_url_ttl_s);
        self.add("allowed_origins", &set(allowed_origins));
        self.add("operator_group", operator_group);
        self.add("limits", limits);
        self.add("notifications.webhook_url", webhook_url);
        self.add_secret("notifications.secret_env", secret_env.as_ref());
        self.add("notifications.private_addresses", private_addresses);
        self.add("notifications.private_receivers", private_receivers);
        self.add_store(UPLOAD_STORE, upload_store.as_ref());
        self.add_store(ARCHIVE, archive.as_ref());
        self.organizations(organizations);
        self.email(email.as_ref());
        self.evaluator(evaluator.as_ref());
        self.watch(watch);
        self.auth(auth);
        if let Some(cluster) = cluster {
            self.cluster(cluster);
        }
        if let Some(backup) = backup {
            self.backup(backup);
        }
    }

    fn cluster(&mut self, cluster: &ClusterConfig) {
        let ClusterConfig {
            // They describe one machine, and how it joins and leaves.
            listen: _,
            address: _,
            zone: _,
            join: _,
            join_token_file: _,
            rejoin: _,
            stateful_set: _,
            service_account_dir: _,
            // The initial nodes compare them, and later they are ignored.
            bootstrap_expect: _,
            replication_factor: _,
            // Each connection tests them.
            tls: _,
            insecure: _,
            // It only delays a step that the leader of the catalog takes alone.
            add_shards_after_s: _,
            // Compared with the setting at the top level.
            operated_by: _,
            secret_file,
            dead_node_remove_after_s,
            upgrade_after_s,
        } = cluster;
        // A node without one has joined with a token.
        if let Some(file) = secret_file {
            self.add("cluster.secret_file", &ClusterSecret::read(file).ok());
        }
        self.add("cluster.dead_node_remove_after_s", dead_node_remove_after_s);
        self.add("cluster.upgrade_after_s", upgrade_after_s);
    }

    fn watch(&mut self, watch: &HealthLimits) {
        let HealthLimits {
            // They depend on the disk of one machine.
            digest_every_s: _,
            behind_entries_max: _,
            disk_free_bytes_min: _,
            flush_ms_max: _,
            scrub_every_s: _,
            clock_skew_ms_max,
            election_timeout_ms,
        } = watch;
        self.add("watch.clock_skew_ms_max", clock_skew_ms_max);
        self.add("watch.election_timeout_ms", election_timeout_ms);
    }

    fn backup(&mut self, backup: &BackupConfig) {
        // `start_empty` is for one start, and the other keys change node by node.
        let BackupConfig { url, interval_s, base_every_s, keep_s, key_env, other_keys_env: _, start_empty: _ } = backup;
        self.add_store(BACKUP, Some(url));
        self.add("backup.interval_s", interval_s);
        self.add("backup.base_every_s", base_every_s);
        self.add("backup.keep_s", keep_s);
        self.add_secret("backup.key_env", key_env.as_ref());
    }

    /// An organization with defaults is the same as one that is not listed.
    fn organizations(&mut self, organizations: &BTreeMap<String, Organization>) {
        let (mut all_groups, mut escalation_groups) = (Vec::new(), Vec::new());
        let (mut all_members, mut all_limits) = (Vec::new(), Vec::new());
        let mut all_secrets = Vec::new();
        let (mut all_prices, mut zones) = (Vec::new(), Vec::new());
        let mut secret_hosts = Vec::new();
        for (name, organization) in organizations {
            // The nodes agree on `retention`.
            let Organization { groups, escalation_group, members, limits, secrets, prices, time_zone, retention: _ } =
                organization;
            zones.extend(time_zone.as_ref().map(|zone| (name, zone)));
            all_prices.extend(prices.as_ref().map(|prices| (name, prices)));
            for (id, secret) in secrets {
                all_secrets.push((name, id, super::secrets::read(secret, self.environment).ok(), &secret.processes));
                secret_hosts.extend(secret.hosts.iter().map(|host| (name, id, host)));
            }
            all_groups.extend(groups.as_ref().map(|groups| (name, groups)));
            escalation_groups.extend(escalation_group.as_ref().map(|group| (name, group)));
            all_members.extend(members.iter().map(|(group, addresses)| (name, group, set(addresses))));
            all_limits.extend((*limits != UsageLimits::default()).then_some((name, limits)));
        }
        self.add("organizations.*.groups", &all_groups);
        self.add("organizations.*.secrets.*.hosts", &secret_hosts);
        self.add("organizations.*.escalation_group", &escalation_groups);
        self.add("organizations.*.members", &all_members);
        self.add("organizations.*.limits", &all_limits);
        self.add("organizations.*.secrets", &all_secrets);
        self.add("organizations.*.prices", &all_prices);
        self.add("organizations.*.time_zone", &zones);
    }

    fn email(&mut self, email: Option<&EmailConfig>) {
        let shared = email.map(|email| {
            // Each node may have its own login. The digest of a password could be guessed.
            let EmailConfig { server, insecure, from, domains, user: _, password_env: _, oauth: _ } = email;
            (server, insecure, from, domains.as_deref().map(set))
        });
        self.add("notices.email", &shared);
    }

    fn evaluator(&mut self, evaluator: Option<&EvaluatorConfig>) {
        let shared = evaluator.map(|evaluator| {
            let EvaluatorConfig {
                // Each node may have its own key and capacity.
                api_key_env: _,
                concurrent_max: _,
                kind,
                url,
                base_url,
                model,
                reasoning_effort,
                private_addresses,
                timeout_s,
                pass,
                fail,
                confidence,
                data_bytes_max,
            } = evaluator;
            let service = (kind, url, base_url, model, reasoning_effort, private_addresses);
            (service, timeout_s, pass, fail, confidence, data_bytes_max)
        });
        self.add("evaluator", &shared);
    }

    fn auth(&mut self, auth: &AuthConfig) {
        let AuthConfig { issuers, leeway_s, scopes } = auth;
        self.add("auth.leeway_s", leeway_s);
        self.add("auth.scopes", &set(scopes));
        self.add("auth.issuers", &issuers.iter().map(|issuer| &issuer.issuer).collect::<BTreeSet<_>>());
        for issuer in issuers {
            self.issuer(issuer);
        }
    }

    fn issuer(&mut self, config: &IssuerConfig) {
        let IssuerConfig {
            // Each machine may have its own files to reach the issuer.
            ca_file: _,
            jwks_token_file: _,
            issuer,
            audience,
            jwks_url,
            jwks_file,
            jwks,
            introspection,
            algorithms,
            emails_verified,
            advertise,
            sign_in,
            identities,
        } = config;
        let name = |setting: &str| format!("auth.issuers[{issuer}].{setting}");
        let in_file =
            jwks_file.as_ref().and_then(|file| serde_json::from_slice::<Value>(&std::fs::read(file).ok()?).ok());
        let introspection = introspection.as_ref().map(|IntrospectionConfig { url, client_id, client_secret_env }| {
            (url, client_id, (self.environment)(client_secret_env))
        });
        let sign_in =
            sign_in.as_ref().map(|SignInConfig { name, client_id, client_secret_env, scopes, parameters }| {
                (name, client_id, (self.environment)(client_secret_env), set(scopes), parameters)
            });
        self.add(&name("audience"), &set(audience));
        self.add(&name("jwks_url"), jwks_url);
        self.add(&name("jwks"), &in_file.as_ref().or(jwks.as_ref()));
        self.add(&name("introspection"), &introspection);
        self.add(&name("algorithms"), &set(algorithms));
        self.add(&name("emails_verified"), emails_verified);
        self.add(&name("advertise"), advertise);
        self.add(&name("sign_in"), &sign_in);
        self.add(&name("identities"), &set(identities));
    }
}

/// For lists whose order has no meaning.
fn set<T: Debug>(items: &[T]) -> BTreeSet<String> {
    items.iter().map(|item| format!("{item:?}")).collect()
}
