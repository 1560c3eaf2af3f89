// Package supervise runs a command only while a lock, a leadership or a job is held, for sett lock, sett elect and
// sett queue work. It neither acquires nor releases the claim.
//
// The command runs in a process group of its own. Unless it works on a job, it gets the signals that this process
// gets. If the claim is lost, the group gets SIGTERM, and SIGKILL one grace later.
//
// This process may itself be killed or stopped, and then renews no lease. So on Unix two helpers take part, which are
// this program under other names. The guard is a member of the group. It kills the group when this process dies or
// stops extending its time. The starter orders the guard into the group, and then becomes the command. Windows has
// neither, so there the command outlives a killed supervisor. The command of a job needs no starter: it begins in the
// group of a guard, which serves one job after the other.
//
// Invariants:
//   - The holder knows first: the claim counts as lost two graces before it can expire, and SIGKILL follows one grace
//     later. So the command is dead before another process can get the claim.
//   - On Unix the command never runs without a guard.
//   - On Unix a group that the terminal has stopped is continued, because it would keep the claim for ever.
package supervise
