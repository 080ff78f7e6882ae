//go:build !linux

package traffic

func enlargePipe(int) error { return nil }
