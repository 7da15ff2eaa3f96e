package chart

// object has those fields of Kubernetes' kinds that the tests read.
type object struct {
	Kind     string
	Metadata struct {
		Name, Namespace, UID string
		Labels, Annotations  map[string]string
		DeletionTimestamp    string

		DeletionGracePeriodSeconds int
	}
	Data map[string]string
	Spec struct {
		podSpec
		Template struct {
			Metadata struct{ Labels, Annotations map[string]string }
			Spec     podSpec
		}
		Type, ClusterIP string
		Ports           []struct{ Port, NodePort int }
	}
	Endpoints []struct {
		Addresses  []string
		Hostname   string
		Conditions struct{ Ready bool }
	}
}

type podSpec struct {
	NodeName, RestartPolicy       string
	ServiceAccountName            string
	TerminationGracePeriodSeconds int
	SecurityContext               struct{ FSGroup int }
	InitContainers, Containers    []container
	Volumes                       []volume
}

type container struct {
	Name, Image string
	Args        []string
	Env         []struct {
		Name, Value string
		ValueFrom   struct{ FieldRef struct{ FieldPath string } }
	}
	VolumeMounts []struct {
		Name, MountPath string
		ReadOnly        bool
	}
	Resources                     struct{ Limits struct{ CPU, Memory string } }
	ReadinessProbe, LivenessProbe *probe
}

type probe struct {
	HTTPGet struct {
		Path, Scheme string
		Port         int
	}
}

type volume struct {
	Name string
	source
	PersistentVolumeClaim *struct{ ClaimName string }
	Projected             struct{ Sources []source }
}

type source struct {
	ConfigMap, Secret, DownwardAPI *files
	ServiceAccountToken            *struct{ Path string }
}

type files struct {
	Name, SecretName string
	Optional         bool
	DefaultMode      uint32
	Items            []struct{ Key, Path string }
}
