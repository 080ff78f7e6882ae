package volumes

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	corev1 "k8s.io/api/core/v1"
	volumeutil "k8s.io/kubernetes/pkg/volume/util"

	"github.com/holdfast-project/holdfast/hack/devcluster/internal/environment"
	"github.com/holdfast-project/holdfast/hack/devcluster/internal/netns"
	"github.com/holdfast-project/holdfast/hack/devcluster/internal/process/entry"
)

// Set manages the volumes of one pod.
type Set struct {
	// Disk and Memory are this pod's directories for disk-backed and tmpfs-backed volumes.
	Disk, Memory string
	Sources      Sources
}

// Sync creates all volumes and updates those whose content comes from the API. It is idempotent
// and does not rewrite unchanged volumes.
func (s *Set) Sync(pod *corev1.Pod) error {
	var problems []error
	for i := range pod.Spec.Volumes {
		volume := &pod.Spec.Volumes[i]
		if err := s.syncVolume(pod, volume); err != nil {
			problems = append(problems, fmt.Errorf("volume %q: %w", volume.Name, err))
		}
	}
	return errors.Join(problems...)
}

func (s *Set) syncVolume(pod *corev1.Pod, volume *corev1.Volume) error {
	files, fromAPI, err := buildPayload(pod, volume, s.Sources)
	switch {
	case err != nil:
		return err
	case fromAPI:
		return s.writePayload(pod, volume, files)
	case volume.EmptyDir != nil:
		return s.createEmptyDir(pod, volume)
	case volume.HostPath != nil:
		return ensureHostPath(volume.HostPath)
	}
	return errors.New("this volume type is not supported")
}

// writePayload replaces a volume's files atomically through the ..data symlink.
func (s *Set) writePayload(pod *corev1.Pod, volume *corev1.Volume, files payload) error {
	dir := s.path(volume)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("creating directory: %w", err)
	}
	writer, err := volumeutil.NewAtomicWriter(dir, "pod "+pod.Namespace+"/"+pod.Name+" volume "+volume.Name)
	if err != nil {
		return fmt.Errorf("preparing directory: %w", err)
	}
	return writer.Write(files, func(sub string) error {
		return applyFSGroup(filepath.Join(dir, sub), fsGroup(pod), 0o440)
	})
}

func (s *Set) createEmptyDir(pod *corev1.Pod, volume *corev1.Volume) error {
	dir := s.path(volume)
	if _, err := os.Stat(dir); err == nil {
		return nil
	}
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return fmt.Errorf("creating directory: %w", err)
	}
	if volume.EmptyDir.Medium == corev1.StorageMediumMemory {
		options := "mode=0777"
		if limit := volume.EmptyDir.SizeLimit; limit != nil {
			options = fmt.Sprintf("%s,size=%d", options, limit.Value())
		}
		if err := syscall.Mount("tmpfs", dir, "tmpfs", syscall.MS_NOSUID|syscall.MS_NODEV, options); err != nil {
			return fmt.Errorf("mounting tmpfs: %w", err)
		}
	}
	// Set the mode explicitly, because MkdirAll applies the umask.
	if err := os.Chmod(dir, 0o777); err != nil {
		return fmt.Errorf("setting directory permissions: %w", err)
	}
	return applyFSGroup(dir, fsGroup(pod), 0o660)
}

func ensureHostPath(source *corev1.HostPathVolumeSource) error {
	kind := corev1.HostPathUnset
	if source.Type != nil {
		kind = *source.Type
	}
	switch kind {
	case corev1.HostPathDirectoryOrCreate:
		return os.MkdirAll(source.Path, 0o755)
	case corev1.HostPathFileOrCreate:
		file, err := os.OpenFile(source.Path, os.O_CREATE|os.O_RDONLY, 0o644)
		if err != nil {
			return err
		}
		return file.Close()
	}
	_, err := os.Stat(source.Path)
	return err
}

// path returns the location of a volume outside the container.
func (s *Set) path(volume *corev1.Volume) string {
	switch {
	case volume.HostPath != nil:
		return volume.HostPath.Path
	case volume.EmptyDir != nil && volume.EmptyDir.Medium != corev1.StorageMediumMemory:
		return filepath.Join(s.Disk, volume.Name)
	}
	return filepath.Join(s.Memory, volume.Name)
}

// Mounts returns the mounts for a container's volumeMounts, with subPath and subPathExpr resolved.
func (s *Set) Mounts(pod *corev1.Pod, container *corev1.Container, variables environment.Variables) ([]entry.Mount, error) {
	var mounts []entry.Mount
	for _, m := range container.VolumeMounts {
		volume := findVolume(pod, m.Name)
		if volume == nil {
			return nil, fmt.Errorf("the pod has no volume %q", m.Name)
		}
		source := s.path(volume)
		sub := m.SubPath
		if m.SubPathExpr != "" {
			sub = environment.Expand([]string{m.SubPathExpr}, variables)[0]
		}
		if sub != "" {
			var err error
			if source, err = subPath(source, sub); err != nil {
				return nil, fmt.Errorf("volume %q, subPath %s: %w", m.Name, sub, err)
			}
		}
		// Volumes with content from the API are always mounted read-only.
		readOnly := m.ReadOnly || (volume.EmptyDir == nil && volume.HostPath == nil)
		mounts = append(mounts, entry.Mount{Source: source, Target: m.MountPath, ReadOnly: readOnly})
	}
	return mounts, nil
}

func findVolume(pod *corev1.Pod, name string) *corev1.Volume {
	for i := range pod.Spec.Volumes {
		if pod.Spec.Volumes[i].Name == name {
			return &pod.Spec.Volumes[i]
		}
	}
	return nil
}

// subPath resolves a path inside a volume and creates it as a directory if it is missing. It
// rejects symlinks that point outside the volume. API validation already rejects "..".
func subPath(volume, sub string) (string, error) {
	path := filepath.Join(volume, sub)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		if err := os.MkdirAll(path, 0o777); err != nil {
			return "", err
		}
	}
	real, err := filepath.EvalSymlinks(path)
	if err != nil {
		return "", err
	}
	root, err := filepath.EvalSymlinks(volume)
	if err != nil {
		return "", err
	}
	if real != root && !strings.HasPrefix(real, root+"/") {
		return "", errors.New("the path resolves outside the volume")
	}
	return real, nil
}

// Remove unmounts and deletes the volumes.
func (s *Set) Remove(pod *corev1.Pod) error {
	for i := range pod.Spec.Volumes {
		volume := &pod.Spec.Volumes[i]
		if volume.EmptyDir != nil && volume.EmptyDir.Medium == corev1.StorageMediumMemory {
			_ = syscall.Unmount(s.path(volume), syscall.MNT_DETACH)
		}
	}
	return errors.Join(os.RemoveAll(s.Disk), os.RemoveAll(s.Memory))
}

func fsGroup(pod *corev1.Pod) *int64 {
	if pod.Spec.SecurityContext == nil {
		return nil
	}
	return pod.Spec.SecurityContext.FSGroup
}

// applyFSGroup gives the pod's fsGroup ownership of a directory tree. It does nothing for an
// unprivileged user, who cannot change ownership and does not need to, because every container
// then runs as that user.
func applyFSGroup(dir string, group *int64, add fs.FileMode) error {
	if group == nil || os.Getuid() != 0 || netns.SingleUser() {
		return nil
	}
	return filepath.WalkDir(dir, func(path string, item fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if err := os.Lchown(path, -1, int(*group)); err != nil {
			return fmt.Errorf("changing the group of %s to %d: %w", path, *group, err)
		}
		info, err := item.Info()
		if err != nil || info.Mode()&fs.ModeSymlink != 0 {
			return err
		}
		mode := info.Mode().Perm() | add
		if item.IsDir() {
			mode |= fs.ModeSetgid | 0o110
		}
		return os.Chmod(path, mode)
	})
}
