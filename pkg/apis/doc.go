// Package apis groups the API types: the stored kinds in haptic, and the read-only views in retained.
package apis
