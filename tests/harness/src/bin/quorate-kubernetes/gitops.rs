//! The recipe of `docs/operators/kubernetes.md` for Argo CD, with ids such as `OpenShift` assigns.

use std::path::Path;

use quorate_load::Error;

use super::release::{NAME, name};
use super::steps::{lose_volume, restart};
use super::test::{GRACE, Test};

/// The image does not know this user.
const USER: &str = "1000680000";

/// Replaces the Helm release by rendered manifests, and at last by a release again. The volumes stay.
pub(crate) fn render_and_apply(test: &mut Test) -> Result<(), Error> {
    test.stop_clients(GRACE)?;
    test.release.uninstall()?;
    let secrets = test.release.values_file.with_file_name("secrets.yaml");
    std::fs::write(&secrets, test.release.render(&["--show-only", "templates/secrets.yaml"])?)?;
    test.release.kubectl(&["create", &filename(&secrets)])?;

    let manifests = test.release.values_file.with_file_name("manifests.yaml");
    let first = sync(test, &manifests)?;
    let user =
        test.release.kubectl(&["get", "pod", &name(0), "--output=jsonpath={.spec.securityContext.runAsUser}"])?;
    if user != USER {
        return Err(format!("the pods run as user {user}, not {USER}").into());
    }
    test.start_clients();
    restart(test)?;
    test.settle()?;
    if sync(test, &manifests)? != first {
        return Err("the second rendering differs from the first".into());
    }
    // The new pod joins only if it has the secrets of the others. Then it starts a second time on a volume of this user.
    lose_volume(test)?;
    test.settle()?;
    restart(test)?;
    test.settle()?;

    test.stop_clients(GRACE)?;
    test.release.stop_nodes()?;
    test.release.kubectl(&["delete", "--ignore-not-found", &filename(&manifests), &filename(&secrets)])?;
    test.apply()?;
    test.start_clients();
    Ok(())
}

/// `helm template | kubectl apply`. Returns the manifests once the cluster is settled.
fn sync(test: &Test, file: &Path) -> Result<String, Error> {
    let values = [
        test.image(),
        format!("replicaCount={}", test.nodes),
        format!("clusterSecret.existingSecret={NAME}-cluster,tls.existingSecret={NAME}-tls"),
        format!(
            "podSecurityContext.runAsUser={USER},podSecurityContext.runAsGroup=0,podSecurityContext.fsGroup={USER}"
        ),
    ];
    let manifests = test.release.render(&["--set", &values.join(",")])?;
    std::fs::write(file, &manifests)?;
    test.release.kubectl(&["apply", &filename(file)])?;
    test.release.wait_for_rollout()?;
    test.settle()?;
    Ok(manifests)
}

fn filename(file: &Path) -> String {
    format!("--filename={}", file.display())
}
