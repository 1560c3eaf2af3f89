package transfer

import (
	"context"
	"fmt"
)

// trialRevisions is the revision below which a cluster may have had only the writes of somebody who tried it.
const trialRevisions = 100

const (
	markEffect = "unless it has standbys or a confirmation, its status and /readyz?active fail from feature level 5. " +
		"If the standby's source is lost or has other clients, run sett standby confirm"
	markWarning = "this cluster continues a standby, so " + markEffect
)

// Marker is a Merger that can apply pair.Record.NoteRestore. A replacement does that with its switch.
type Marker interface {
	MarkRestored(context.Context) error
}

// ContinuesStandby reports whether the destination may take the place of a standby, and so be a second writer.
// pair.Record.NoteRestore spares the standby's source. from may be newer than the plan's description.
func (p *Plan) ContinuesStandby(from Description) bool {
	rev := p.To.Status.Revision // 0 if a proxy withholds it
	keepsOwnData := !p.Switches() && (rev == 0 || rev >= trialRevisions)
	return from.OfStandby && !keepsOwnData && from.Header.ClusterID != p.To.Cluster.ID
}

// warnOfStandby says what a cluster that ContinuesStandby needs. Only the cluster knows whether it has standbys.
func (p *Plan) warnOfStandby() {
	switch {
	case !p.ContinuesStandby(p.From):
	case p.To.Status.Keys > 0 && p.To.Status.Revision >= p.From.Header.Revision: // it may be the source
		p.After.note("this cluster has a standby's backup now, so " + markEffect)
	default:
		p.Before.warn("these are the backups of a standby, and the restored cluster takes writes instead of following. " +
			"If the source still runs, keep its clients away from this one; to replace a lost standby, run sett standby " +
			"follow on an empty cluster")
		p.After.warn(markWarning)
	}
}

// mergeAndMark marks a destination that ContinuesStandby as soon as the source has revealed that.
func (j *Job) mergeAndMark(ctx context.Context, p *Plan) (Changes, error) {
	m, pending := j.Destination.(Marker)
	mark := func() {
		if !pending || !p.ContinuesStandby(j.Source.Describe()) {
			return
		}
		pending = false
		if err := m.MarkRestored(ctx); err != nil { // a merge needs only the rights to its keys
			j.Report.Warn(fmt.Sprintf("the keys are a standby's, but this cluster's status will not show that it may "+
				"be a second writer: %v", err))
			j.shown = append(j.shown, Message{Text: markWarning, Warning: true}) // it would be untrue
		}
	}
	mark()
	defer mark()
	return j.merge(ctx, p.Options, j.Found)
}
