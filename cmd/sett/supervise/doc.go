// Package supervise runs a command only while a lock, a leadership or a job is held, for sett lock, sett elect and
// sett queue work. It neither acquires nor releases the claim.
//
// The command of a lock or a leadership runs in a process group of its own, and gets the signals that this process
// gets. The command of a job runs in a session of its own, without a terminal and without those signals. If the claim
// is lost, the group or the session gets SIGTERM, and SIGKILL one grace later. Only Linux lists the processes of a
// session, and the groups that have split off from a lock's command. On other systems the signals reach only the
// process group of the command.
//
// This process may itself be killed or stopped, and then renews no lease. So on Unix two helpers take part, which are
// this program under other names. The guard kills the group or the session when this process dies or stops extending
// its time. The starter orders the guard into the group, and then becomes the command. Windows has neither, so there
// the command outlives a killed supervisor. A job has no starter: this process tells the session to a guard, which
// serves one job after the other.
//
// Invariants:
//   - The holder knows first: the claim counts as lost two graces before it can expire, and SIGKILL follows one grace
//     later. So the command is dead before another process can get the claim.
//   - On Unix the command of a lock or a leadership never runs without a guard. The command of a job gets its input
//     only after the guard has been told its session. On Linux the guard also finds it before that.
//   - On Unix a group that the terminal has stopped is continued, because it would keep the claim for ever.
package supervise
