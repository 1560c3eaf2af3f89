# The version is given and nothing is pulled, so kubeadm asks no server.
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: 10.77.0.1}
nodeRegistration: {imagePullPolicy: Never, taints: [], ignorePreflightErrors: [SystemVerification]}
skipPhases: [addon]
timeouts: {controlPlaneComponentHealthCheck: 8m, kubernetesAPICall: 4m}
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: cgroupfs
failCgroupV1: false
protectKernelDefaults: true # fail, and don't write, if a kernel parameter differs
oomScoreAdj: 0
maxOpenFiles: 20000
clusterDNS: [10.77.0.1]
fileCheckFrequency: 3s
crashLoopBackOff: {maxContainerRestartPeriod: 15s}
imageGCHighThresholdPercent: 100
evictionHard: {nodefs.available: 0%, imagefs.available: 0%}
---
# This document is the last, so that a test can append to it.
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: PREVIOUS
imageRepository: localhost
encryptionAlgorithm: ECDSA-P256
controlPlaneEndpoint: 10.77.0.1:6443
networking: {podSubnet: 10.244.0.0/16, serviceSubnet: 10.96.0.0/16}
apiServer:
  extraVolumes: &bin [{name: bin, hostPath: /opt/bin, mountPath: /opt/bin, readOnly: true}]
  extraArgs: [{name: shutdown-watch-termination-grace-period, value: 2s}]
  extraEnvs: [{name: GOGC, value: "400"}]
controllerManager: {extraVolumes: *bin}
scheduler: {extraVolumes: *bin}
