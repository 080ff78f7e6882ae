// Package backup runs the commands of docs/tasks/backup-and-restore.md. It backs up a fleet, deletes
// its cluster, and restores the fleet in an empty one. Run it with make test-integration SUITE=backup.
package backup
