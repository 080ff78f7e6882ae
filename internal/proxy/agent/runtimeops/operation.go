package runtimeops

// OperationKind is the type of an Operation.
type OperationKind string

// The kinds of runtime operations.
const (
	// OpServerAddress changes a server's address and port.
	OpServerAddress OperationKind = "server_address"
	// OpServerWeight changes a server's weight.
	OpServerWeight OperationKind = "server_weight"
	// OpServerState puts a server into maintenance or takes it out of maintenance.
	OpServerState OperationKind = "server_state"
	// OpServerAdd adds a server to an existing backend.
	OpServerAdd OperationKind = "server_add"
	// OpServerDelete removes a server. Its open requests finish.
	OpServerDelete OperationKind = "server_delete"
	// OpBackendAdd creates an empty backend from a named defaults section.
	OpBackendAdd OperationKind = "backend_add"
	// OpBackendDelete removes an empty backend.
	OpBackendDelete OperationKind = "backend_delete"
	// OpMapSet changes the value of all map entries with a key, keeping their position.
	OpMapSet OperationKind = "map_set"
	// OpMapAdd appends an entry to a map.
	OpMapAdd OperationKind = "map_add"
	// OpMapDelete removes all map entries with a key.
	OpMapDelete OperationKind = "map_delete"
	// OpMapReplace replaces all entries of a map with those in its new file. The agent may append instead, if no
	// lookup can tell the difference.
	OpMapReplace OperationKind = "map_replace"
	// OpMapMerge is like OpMapReplace, but keeps the entries whose keys the file lacks. Each stays before
	// the entry that followed it.
	OpMapMerge OperationKind = "map_merge"
	// OpCertReplace replaces a certificate with its new file.
	OpCertReplace OperationKind = "cert_replace"
	// OpCertAdd loads a new certificate, which an OpCRTListUpdate or a server then puts to use.
	OpCertAdd OperationKind = "cert_add"
	// OpCertDelete unloads a certificate that is no longer used.
	OpCertDelete OperationKind = "cert_delete"
	// OpCRTListUpdate adds and deletes the lines in which a crt-list differs from its new file.
	OpCRTListUpdate OperationKind = "crt_list_update"
	// OpCAAdd loads a new CA file, or a revocation list if its name ends with .crl. A crt-list or a server then uses it.
	OpCAAdd OperationKind = "ca_add"
	// OpCADelete unloads a CA file or a revocation list that is no longer used.
	OpCADelete OperationKind = "ca_delete"
)

// OperationKinds returns all operation kinds in declaration order.
func OperationKinds() []OperationKind {
	return []OperationKind{
		OpServerAddress, OpServerWeight, OpServerState, OpServerAdd, OpServerDelete, OpBackendAdd, OpBackendDelete,
		OpMapSet, OpMapAdd, OpMapDelete, OpMapReplace, OpMapMerge, OpCertReplace, OpCertAdd, OpCertDelete, OpCRTListUpdate,
		OpCAAdd, OpCADelete,
	}
}

// MaxOperations limits the operations for one change. Larger changes use a reload.
// It is enough to replace 1,000 backends with 10,000 servers.
const MaxOperations = 25000

// Operation is one change to a running HAProxy worker, made through the runtime API. It never
// contains a whole file. The agent already has the new files, and this keeps private keys out of
// operations.
type Operation struct {
	Kind OperationKind `json:"kind"`

	// Fields for backend and server operations.
	Backend  string `json:"backend,omitempty"`
	Profile  string `json:"profile,omitempty"`
	Server   string `json:"server,omitempty"`
	Address  string `json:"address,omitempty"`
	Port     int64  `json:"port,omitempty"`
	Weight   *int64 `json:"weight,omitempty"`
	Disabled bool   `json:"disabled,omitempty"`

	// Fields for map and certificate operations. Key and Value describe a map entry.
	Path  string `json:"path,omitempty"`
	Key   string `json:"key,omitempty"`
	Value string `json:"value,omitempty"`
}
