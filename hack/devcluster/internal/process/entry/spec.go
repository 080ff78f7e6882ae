package entry

// Marker is the value of os.Args[0] that makes the binary run as a container.
const Marker = "devcluster-container"

// File descriptors that the parent passes.
const (
	// SpecFD holds the Spec as JSON.
	SpecFD = 3
	// FailureFD receives a Failure as JSON if the container cannot be started. It is closed
	// without data when the command is executed.
	FailureFD = 4
)

// BinTarget is where the project's binaries are mounted in every container. A fixed path is
// accessible to every user, regardless of the permissions of the source's parent directories.
const BinTarget = "/opt/holdfast/bin"

// Mount bind-mounts the host path Source at the container path Target.
type Mount struct {
	Source   string `json:"source"`
	Target   string `json:"target"`
	ReadOnly bool   `json:"readOnly,omitempty"`
}

// Spec describes a container's process and file system.
type Spec struct {
	// Scratch is an empty directory on tmpfs that is used only by this run.
	Scratch string `json:"scratch"`
	// Hide names a directory of the host that containers must not see.
	Hide     string   `json:"hide"`
	Hostname string   `json:"hostname"`
	Mounts   []Mount  `json:"mounts"`
	ReadOnly bool     `json:"readOnly,omitempty"`
	Args     []string `json:"args"`
	Env      []string `json:"env"`
	Dir      string   `json:"dir"`
	// User is nil if the container runs as the node's user.
	User *User `json:"user,omitempty"`
	// NoNewPrivileges prevents privilege escalation through setuid binaries.
	NoNewPrivileges bool `json:"noNewPrivileges,omitempty"`
}

// User is the identity that the command runs as.
type User struct {
	UID    int   `json:"uid"`
	GID    int   `json:"gid"`
	Groups []int `json:"groups,omitempty"`
}

// Failure describes why a container could not be started. Reason is the reason that Kubernetes
// shows in the container status.
type Failure struct {
	Reason  string `json:"reason"`
	Message string `json:"message"`
}

func (f *Failure) Error() string { return f.Reason + ": " + f.Message }

// Values of Failure.Reason.
const (
	ReasonCreate = "CreateContainerError"
	ReasonRun    = "RunContainerError"
)
