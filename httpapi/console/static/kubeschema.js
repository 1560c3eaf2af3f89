// The names of the common fields of Kubernetes' objects. A field is its number, its name, [] for a list or {} for a map, and its
// type unless that is text or a number. Kubernetes never changes the number of a field.

const workload = spec => `2 spec ${spec}, 3 status unknown`;

const kinds = {
  ConfigMap: "2 data{}, 3 binaryData{}, 4 immutable bool",
  DaemonSet: workload("DaemonSetSpec"),
  Deployment: "2 spec DeploymentSpec, 3 status DeploymentStatus",
  Event: "2 involvedObject ObjectReference, 3 reason, 4 message, 6 firstTimestamp time, 7 lastTimestamp time, 8 count, 9 type",
  Job: workload("JobSpec"),
  Lease: "2 spec LeaseSpec",
  Namespace: "2 spec NamespaceSpec, 3 status NamespaceStatus",
  Node: "2 spec NodeSpec, 3 status NodeStatus",
  Pod: "2 spec PodSpec, 3 status PodStatus",
  ReplicaSet: workload("ReplicaSetSpec"),
  Secret: "2 data{}, 3 type, 5 immutable bool",
  Service: workload("ServiceSpec"),
  StatefulSet: workload("StatefulSetSpec"),
};

const parts = {
  Container: `1 name, 2 image, 3 command[], 4 args[], 5 workingDir, 6 ports[] ContainerPort, 7 env[] EnvVar, 8 resources ResourceRequirements,
    9 volumeMounts[] VolumeMount, 10 livenessProbe unknown, 11 readinessProbe unknown, 13 terminationMessagePath, 14 imagePullPolicy,
    15 securityContext unknown, 16 stdin bool, 17 stdinOnce bool, 18 tty bool, 20 terminationMessagePolicy`,
  ContainerPort: "1 name, 2 hostPort, 3 containerPort, 4 protocol",
  ContainerStatus: "1 name, 2 state unknown, 3 lastState unknown, 4 ready bool, 5 restartCount, 6 image, 7 imageID, 8 containerID, 9 started bool",
  DaemonSetSpec: "1 selector LabelSelector, 2 template PodTemplateSpec",
  DeploymentSpec: `1 replicas, 2 selector LabelSelector, 3 template PodTemplateSpec, 4 strategy unknown, 5 minReadySeconds, 6 revisionHistoryLimit,
    7 paused bool, 9 progressDeadlineSeconds`,
  DeploymentStatus: "1 observedGeneration, 2 replicas, 3 updatedReplicas, 4 availableReplicas, 5 unavailableReplicas, 6 conditions[] unknown, 7 readyReplicas",
  EnvVar: "1 name, 2 value, 3 valueFrom unknown",
  JobSpec: "1 parallelism, 2 completions, 4 selector LabelSelector, 6 template PodTemplateSpec, 7 backoffLimit",
  LabelSelector: "1 matchLabels{}, 2 matchExpressions[] unknown",
  LeaseSpec: "1 holderIdentity, 2 leaseDurationSeconds, 3 acquireTime time, 4 renewTime time, 5 leaseTransitions",
  ManagedFieldsEntry: "1 manager, 2 operation, 3 apiVersion, 4 time time, 6 fieldsType, 7 fieldsV1 wrapped, 8 subresource",
  NamespaceSpec: "1 finalizers[]",
  NamespaceStatus: "1 phase, 2 conditions[] unknown",
  NodeCondition: "1 type, 2 status, 3 lastHeartbeatTime time, 4 lastTransitionTime time, 5 reason, 6 message",
  NodeSpec: "1 podCIDR, 3 providerID, 4 unschedulable bool, 5 taints[] unknown",
  NodeStatus: "1 capacity{} wrapped, 2 allocatable{} wrapped, 4 conditions[] NodeCondition, 5 addresses[] unknown, 7 nodeInfo unknown, 8 images[] unknown",
  ObjectMeta: `1 name, 2 generateName, 3 namespace, 5 uid, 7 generation, 8 creationTimestamp time, 9 deletionTimestamp time,
    10 deletionGracePeriodSeconds, 11 labels{}, 12 annotations{}, 13 ownerReferences[] OwnerReference, 14 finalizers[], 17 managedFields[] ManagedFieldsEntry`,
  ObjectReference: "1 kind, 2 namespace, 3 name, 4 uid, 5 apiVersion, 6 resourceVersion, 7 fieldPath",
  OwnerReference: "1 kind, 3 name, 4 uid, 5 apiVersion, 6 controller bool, 7 blockOwnerDeletion bool",
  PodCondition: "1 type, 2 status, 3 lastProbeTime time, 4 lastTransitionTime time, 5 reason, 6 message",
  PodSpec: `1 volumes[] Volume, 2 containers[] Container, 3 restartPolicy, 4 terminationGracePeriodSeconds, 6 dnsPolicy, 7 nodeSelector{},
    8 serviceAccountName, 9 serviceAccount, 10 nodeName, 11 hostNetwork bool, 12 hostPID bool, 13 hostIPC bool, 14 securityContext unknown, 18 affinity unknown,
    19 schedulerName, 20 initContainers[] Container, 22 tolerations[] Toleration, 24 priorityClassName, 25 priority, 30 enableServiceLinks bool, 31 preemptionPolicy`,
  PodStatus: `1 phase, 2 conditions[] PodCondition, 3 message, 4 reason, 5 hostIP, 6 podIP, 7 startTime time, 8 containerStatuses[] ContainerStatus,
    9 qosClass, 10 initContainerStatuses[] ContainerStatus, 17 observedGeneration`,
  PodTemplateSpec: "1 metadata ObjectMeta, 2 spec PodSpec",
  ReplicaSetSpec: "1 replicas, 2 selector LabelSelector, 3 template PodTemplateSpec, 4 minReadySeconds",
  ResourceRequirements: "1 limits{} wrapped, 2 requests{} wrapped",
  ServicePort: "1 name, 2 protocol, 3 port, 4 targetPort port, 5 nodePort",
  ServiceSpec: "1 ports[] ServicePort, 2 selector{}, 3 clusterIP, 4 type, 7 sessionAffinity, 18 clusterIPs[]",
  StatefulSetSpec: "1 replicas, 2 selector LabelSelector, 3 template PodTemplateSpec, 4 volumeClaimTemplates[] unknown, 5 serviceName",
  Toleration: "1 key, 2 operator, 3 value, 4 effect, 5 tolerationSeconds",
  Volume: "1 name, 2 volumeSource unknown",
  VolumeMount: "1 name, 2 readOnly bool, 3 mountPath, 4 subPath",
};

const parse = text => new Map([...text.matchAll(/(\d+) (\w+)(\[]|\{})?(?: (\w+))?/g)].map(([, number, name, shape, type = "text"]) => [Number(number), {name, shape, type}]));
const parsedParts = new Map(Object.entries(parts).map(([name, text]) => [name, parse(text)]));

/** Returns the known fields of a type, or of a kind of object: a Map from a number to {name, shape, type}. */
export function schemaOf(type, isKind = false) {
  if (isKind) return parse("1 metadata ObjectMeta, " + (Object.hasOwn(kinds, type) ? kinds[type] : ""));
  return parsedParts.get(type) ?? new Map();
}
