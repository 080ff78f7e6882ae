// Package streams simulates the path of endpoints in virtual time: real senders and followers, with a fake API server
// and network. That path is independent of configuration, so it has its own schedules. They check two invariants:
//
//   - While any sender can read a Service, every reachable pod has its endpoints within two seconds, or within 15 if
//     it must change its sender. This is checked with one faulty sender at a time.
//   - No pod returns to an address that it had removed, unless Kubernetes lists it again. This is also checked under
//     any combination of faults.
//
// A seed determines the faults, but not the order of goroutines within one instant. To repeat a schedule, run:
//
//	go test ./test/simulation/streams -run TestSchedules -schedules 1 -seed SEED -count 10
package streams
