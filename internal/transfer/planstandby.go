package transfer

// ContinuesStandby reports whether the destination takes the place of a standby, and so may be a second writer.
// One that has had keys and keeps its setup only goes back in time. from may be newer than the plan's description.
func (p *Plan) ContinuesStandby(from Description) bool {
	return from.OfStandby && p.Switches() && (!p.To.used() || p.Users != nil)
}

// warnOfStandby says what a cluster that ContinuesStandby needs.
func (p *Plan) warnOfStandby() {
	if !p.ContinuesStandby(p.From) {
		return
	}
	p.Before.warn("these are the backups of a standby, and the restored cluster takes writes instead of following. " +
		"If the source still runs, keep its clients away from this one; to replace a lost standby, run sett standby " +
		"follow on an empty cluster")
	p.After.warn("this cluster continues a standby: from feature level 5 its status and /readyz?active fail, unless " +
		"it has standbys itself. If the standby's source is lost or has other clients, run sett standby confirm")
}
