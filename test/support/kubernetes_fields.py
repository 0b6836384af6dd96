"""Which fields Kubernetes knows in the objects of packaging/kubernetes: it refuses or ignores others.

Source: Kubernetes API reference 1.30, and that of the Prometheus operator.
"""

FIELDS = {  # the fields of each type; NAME:TYPE marks a field that is checked recursively
    "ConfigMap": "apiVersion kind metadata:Metadata data binaryData immutable",
    "Deployment": "apiVersion kind metadata:Metadata spec:DeploymentSpec",
    "Service": "apiVersion kind metadata:Metadata spec:ServiceSpec",
    "PodDisruptionBudget": "apiVersion kind metadata:Metadata spec:BudgetSpec",
    "ServiceMonitor": "apiVersion kind metadata:Metadata spec:MonitorSpec",
    "Metadata": "name namespace labels annotations",
    "Selector": "matchLabels matchExpressions",
    "DeploymentSpec": "minReadySeconds paused progressDeadlineSeconds replicas revisionHistoryLimit selector:Selector"
                      " strategy template:PodTemplate",
    "PodTemplate": "metadata:Metadata spec:PodSpec",
    "PodSpec": "affinity automountServiceAccountToken containers:Container dnsConfig dnsPolicy enableServiceLinks"
               " hostAliases imagePullSecrets initContainers:Container nodeSelector priorityClassName restartPolicy"
               " securityContext:PodSecurity serviceAccountName terminationGracePeriodSeconds tolerations"
               " topologySpreadConstraints:Spread volumes:Volume",
    "PodSecurity": "fsGroup fsGroupChangePolicy runAsGroup runAsNonRoot runAsUser seccompProfile:Seccomp"
                   " supplementalGroups sysctls",
    "Seccomp": "type localhostProfile",
    "Spread": "labelSelector:Selector maxSkew minDomains nodeAffinityPolicy nodeTaintsPolicy topologyKey"
              " whenUnsatisfiable matchLabelKeys",
    "Container": "args command env:Variable envFrom image imagePullPolicy lifecycle:Lifecycle livenessProbe:Probe name"
                 " ports:ContainerPort readinessProbe:Probe resources:Resources securityContext:Security"
                 " startupProbe:Probe terminationMessagePolicy volumeMounts:Mount workingDir",
    "Variable": "name value valueFrom:Source",
    "Source": "configMapKeyRef:Key fieldRef resourceFieldRef secretKeyRef:Key",
    "Key": "key name optional",
    "Lifecycle": "postStart:Handler preStop:Handler",
    "Handler": "exec:Exec httpGet:Get sleep tcpSocket",
    "Exec": "command",
    "Get": "host httpHeaders path port scheme",
    "Probe": "exec:Exec failureThreshold grpc httpGet:Get initialDelaySeconds periodSeconds successThreshold tcpSocket"
             " terminationGracePeriodSeconds timeoutSeconds",
    "ContainerPort": "containerPort hostIP hostPort name protocol",
    "Resources": "claims limits:Amounts requests:Amounts",
    "Amounts": "cpu memory ephemeral-storage",
    "Security": "allowPrivilegeEscalation capabilities:Capabilities privileged procMount readOnlyRootFilesystem"
                " runAsGroup runAsNonRoot runAsUser seccompProfile:Seccomp",
    "Capabilities": "add drop",
    "Mount": "mountPath mountPropagation name readOnly subPath subPathExpr",
    "Volume": "configMap:MapVolume emptyDir:EmptyVolume name persistentVolumeClaim projected secret",
    "MapVolume": "defaultMode items name optional",
    "EmptyVolume": "medium sizeLimit",
    "ServiceSpec": "clusterIP externalTrafficPolicy internalTrafficPolicy ipFamilies ipFamilyPolicy loadBalancerClass"
                   " ports:ServicePort publishNotReadyAddresses selector sessionAffinity type",
    "ServicePort": "appProtocol name nodePort port protocol targetPort",
    "BudgetSpec": "maxUnavailable minAvailable selector:Selector unhealthyPodEvictionPolicy",
    "MonitorSpec": "attachMetadata endpoints:Endpoint jobLabel namespaceSelector podTargetLabels sampleLimit"
                   " selector:Selector targetLabels",
    "Endpoint": "authorization basicAuth honorLabels interval metricRelabelings params path port relabelings scheme"
                " scrapeTimeout targetPort tlsConfig",
}


def find_unknown(value, kind: str, path: str = "") -> list[str]:
    """Returns the paths of the fields that this type does not have."""
    if isinstance(value, list):
        return [each for part in value for each in find_unknown(part, kind, path)]
    types = dict(name.partition(":")[::2] for name in FIELDS[kind].split())
    found = []
    for name, part in value.items():
        if name not in types:
            found.append(f"{path}.{name}")
        elif types[name]:
            found += find_unknown(part, types[name], f"{path}.{name}")
    return found
