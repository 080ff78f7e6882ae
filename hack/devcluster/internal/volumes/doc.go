// Package volumes creates a pod's volumes as directories, keeps their content up to date, and
// computes each container's mounts.
//
// It supports emptyDir, configMap, secret, downwardAPI, projected and hostPath volumes. Content
// from the API is stored on tmpfs and replaced atomically through the ..data symlink, as in the
// kubelet. An emptyDir is stored on disk unless its medium is Memory. Other volume types are
// rejected.
package volumes
