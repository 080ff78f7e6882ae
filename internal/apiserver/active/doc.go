// Package active elects the API server replica that receives client requests.
//
// The holder of a Lease writes its own address as the only endpoint into the EndpointSlice of a
// Service without a selector. The other replicas are standbys. They are Ready and keep the same
// views in memory. The active replica also copies the EndpointSlice to the Service's Endpoints,
// which the aggregator of Kubernetes 1.33 and earlier reads instead.
//
// # Resource versions
//
// Each replica generates its own resource versions, so a client must never resume a watch with a
// version from another replica. Three rules ensure this.
//
// The version ranges of different terms never overlap. The Lease has an annotation with the
// version timestamp, the time part of the latest resource version. A new leader starts above that
// timestamp, regardless of its own clock, and updates the annotation whenever it acquires or
// renews the Lease. Versions from earlier terms are therefore lower and get 410 Expired. On
// takeover, the replica assigns new versions to all views and ends its open watches. It keeps its
// history only if it reacquires the Lease and no other replica held it in between.
//
// A standby that receives a request anyway responds with versions lower than those of any term. It
// resumes no watch, not even from its own versions, because another standby may have used the same
// number for different content.
//
// A replica that lost the Lease keeps its history until shortly after the EndpointSlice points
// elsewhere, because it receives requests until then. It then ends its watches and becomes a
// standby.
//
// # Fencing
//
// A replica first reads the EndpointSlice, then confirms that it holds the Lease, and then updates
// the EndpointSlice with the resource version that it read. A replica that was paused cannot
// overwrite its successor's address, because the successor's update has changed that resource
// version.
//
// # Shutdown and deleted objects
//
// On a graceful shutdown, the replica releases the Lease immediately and keeps serving until the
// EndpointSlice points elsewhere. A standby that is still verifying checkpoints postpones such a
// takeover for up to seven seconds. If no replica serves, it takes over without waiting for its
// verdicts.
//
// The replicas create the Lease and the EndpointSlice, because some deployment tools ignore these
// kinds, and recreate them within seconds of a deletion. The Service owns both. RBAC cannot restrict
// a create request to a name, so the replicas update the missing Lease and apply the missing
// EndpointSlice instead.
//
// # Limitations
//
// Only the active replica creates the EndpointSlice, so it stays missing while no replica leads.
// Deleting the Lease, or the Service that owns it, also deletes the version timestamp.
// Running replicas remember it, but if none is running, version order depends on the clocks. While
// an EndpointSlice change propagates to all aggregators, a client may reach two different
// replicas. It then gets 410 Expired and lists again.
package active
