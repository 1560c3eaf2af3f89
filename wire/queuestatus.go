package wire

import (
	"time"

	"github.com/settkv/sett/kv"
)

type (
	// QueueStatus is the JSON form of a kv.QueueStatus.
	QueueStatus struct {
		Waiting uint64       `json:"waiting"`
		Taken   uint64       `json:"taken"`
		Dead    uint64       `json:"dead"`
		Holders []holderForm `json:"holders"`

		Delayed     uint64        `json:"delayed"`
		OldestAgeMS int64         `json:"oldest_age_ms"`
		DeadJobs    []deadJobForm `json:"dead_jobs"`
	}
	holderForm struct {
		idForm
		Worker       text        `json:"worker,omitzero"`
		WorkerBase64 blob        `json:"worker_base64,omitzero"`
		Fence        kv.Revision `json:"fence"`
		Attempt      uint64      `json:"attempt"`
		Lease        LeaseID     `json:"lease,omitzero"`
		ExpiresAt    time.Time   `json:"expires_at,omitzero"`
	}
	deadJobForm struct {
		idForm
		Reason       text `json:"reason,omitzero"`
		ReasonBase64 blob `json:"reason_base64,omitzero"`
	}

	// QueueList is the JSON form of a kv.QueueList.
	QueueList struct {
		Queues []queueForm `json:"queues"`
		More   bool        `json:"more"`
	}
	queueForm struct {
		Name        text   `json:"name,omitzero"`
		NameBase64  blob   `json:"name_base64,omitzero"`
		Waiting     uint64 `json:"waiting"`
		Delayed     uint64 `json:"delayed"`
		Taken       uint64 `json:"taken"`
		Dead        uint64 `json:"dead"`
		OldestAgeMS int64  `json:"oldest_age_ms"`
	}
)

// NewQueueStatus returns the JSON form of s.
func NewQueueStatus(s kv.QueueStatus) QueueStatus {
	return QueueStatus{
		Waiting: s.Waiting, Taken: s.Taken, Dead: s.Dead, Delayed: s.Delayed, OldestAgeMS: s.OldestAge.Milliseconds(),
		Holders: mapped(s.Holders, newHolderForm), DeadJobs: mapped(s.DeadJobs, newDeadJobForm),
	}
}

// Status returns the status that f describes, without a name.
func (f QueueStatus) Status() kv.QueueStatus {
	return kv.QueueStatus{
		Waiting: f.Waiting, Taken: f.Taken, Dead: f.Dead, Delayed: f.Delayed,
		OldestAge: time.Duration(f.OldestAgeMS) * time.Millisecond,
		Holders:   mapped(f.Holders, holderForm.holder), DeadJobs: mapped(f.DeadJobs, deadJobForm.job),
	}
}

func newHolderForm(h kv.JobHolder) holderForm {
	f := holderForm{Fence: h.Fence, Attempt: h.Attempt, Lease: LeaseID(h.Lease), ExpiresAt: h.ExpiresAt}
	f.ID, f.IDBase64 = split(h.ID)
	f.Worker, f.WorkerBase64 = split(h.Worker)
	return f
}

func (f holderForm) holder() kv.JobHolder {
	return kv.JobHolder{
		ID: f.id(), Worker: either(f.Worker, f.WorkerBase64),
		Fence: f.Fence, Attempt: f.Attempt, Lease: kv.LeaseID(f.Lease), ExpiresAt: f.ExpiresAt,
	}
}

func newDeadJobForm(j kv.DeadJob) (f deadJobForm) {
	f.ID, f.IDBase64 = split(j.ID)
	if j.Reason != "" {
		f.Reason, f.ReasonBase64 = split(j.Reason)
	}
	return f
}

func (f deadJobForm) job() kv.DeadJob {
	return kv.DeadJob{ID: f.id(), Reason: either(f.Reason, f.ReasonBase64)}
}

// NewQueueList returns the JSON form of l.
func NewQueueList(l kv.QueueList) QueueList {
	return QueueList{More: l.More, Queues: mapped(l.Queues, func(s kv.QueueStatus) queueForm {
		f := queueForm{
			Waiting: s.Waiting, Delayed: s.Delayed, Taken: s.Taken, Dead: s.Dead, OldestAgeMS: s.OldestAge.Milliseconds(),
		}
		f.Name, f.NameBase64 = split(s.Name)
		return f
	})}
}

// List returns the page that l describes.
func (l QueueList) List() kv.QueueList {
	return kv.QueueList{More: l.More, Queues: mapped(l.Queues, func(f queueForm) kv.QueueStatus {
		return kv.QueueStatus{
			Name: either(f.Name, f.NameBase64), Waiting: f.Waiting, Delayed: f.Delayed, Taken: f.Taken,
			Dead: f.Dead, OldestAge: time.Duration(f.OldestAgeMS) * time.Millisecond,
		}
	})}
}
