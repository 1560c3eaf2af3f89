# kubeadm's defaults, without pulls and add-ons.
apiVersion: kubeadm.k8s.io/v1beta4
kind: UpgradeConfiguration
apply:
  kubernetesVersion: KUBE_VERSION
  imagePullPolicy: Never
  ignorePreflightErrors: [SystemVerification, CoreDNSUnsupportedPlugins, CoreDNSMigration]
  skipPhases: [addon]
node: {imagePullPolicy: Never, ignorePreflightErrors: [SystemVerification], skipPhases: [addon]}
