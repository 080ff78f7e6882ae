// Package environment computes a container's environment variables, expands $(NAME) references in
// its command, and resolves downward API values.
//
// ConfigMaps and Secrets are read through the Sources interface. Unlike the kubelet, the node sets
// Service variables only for the "kubernetes" Service.
package environment
