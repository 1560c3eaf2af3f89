package node

import (
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/settkv/sett/kv"
)

// metrics has the metrics of a node, and measures the phases of its storage work. The crash tests use the phases to
// choose the moment of a kill.
type metrics struct {
	registry *prometheus.Registry
	phases   *prometheus.GaugeVec
	seconds  *prometheus.HistogramVec
	// roundTrips is by server id. Only scrapeAsEtcd exports it.
	roundTrips *prometheus.HistogramVec

	mu     sync.Mutex
	active map[string]int
	began  map[string]time.Time // when active became 1
}

var readyMetric = prometheus.GaugeOpts{Name: "sett_ready", Help: "1 while /readyz succeeds."}

// newRegistry returns a registry with the metrics of the process.
func newRegistry() *prometheus.Registry {
	reg := prometheus.NewRegistry()
	reg.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return reg
}

// phaseBuckets returns Sett's bounds together with etcd's. Three phases also appear under the names of etcd's
// histograms, and a query by le finds only a bound that exists.
func phaseBuckets() []float64 {
	bounds := append(prometheus.ExponentialBuckets(0.0001, 2, 18), prometheus.ExponentialBuckets(0.001, 2, 14)...)
	slices.Sort(bounds)
	return bounds
}

func newMetrics() *metrics {
	m := &metrics{
		registry: newRegistry(),
		phases: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "sett_phase", Help: "1 while storage work of this phase is in progress.",
		}, []string{"phase"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "sett_phase_seconds", Help: "Duration of storage work of this phase, in seconds. Overlapping work counts as one.",
			Buckets: phaseBuckets(),
		}, []string{"phase"}),
		roundTrips: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "round_trips", Buckets: prometheus.ExponentialBuckets(0.0001, 2, 16)}, []string{"server"}),
		active:     map[string]int{}, began: map[string]time.Time{},
	}
	for _, p := range []string{"append", "apply", "snapshot", "install", "gc"} {
		m.phases.WithLabelValues(p).Set(0)
	}
	m.registry.MustRegister(m.phases, m.seconds)
	return m
}

// oneIf returns the value of a gauge that is a flag.
func oneIf(set bool) float64 {
	if set {
		return 1
	}
	return 0
}

// registerState adds the metrics that read the node's parts. Those must be open.
func (n *Node) registerState() {
	reg := n.metrics.registry
	gauge := func(name, help string, value func() float64) {
		reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value))
	}
	counter := func(name, help string, value func() float64) {
		reg.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, value))
	}
	gauge(readyMetric.Name, readyMetric.Help, func() float64 {
		return oneIf(!slices.ContainsFunc(n.Ready(), func(c kv.Check) bool { return !c.OK }))
	})
	gauge("sett_revision", "Newest revision of the data on this node.", func() float64 { return float64(n.fsm.Info().Revision) })
	gauge("sett_oldest_revision", "Oldest revision that is kept.", func() float64 { return float64(n.fsm.Info().Oldest) })
	gauge("sett_keys", "Live keys.", func() float64 { return float64(n.fsm.Info().Keys) })
	gauge("sett_leases", "Live leases.", func() float64 { return float64(n.fsm.LeaseStats().Leases) })
	counter("sett_lease_renewals_total", "Renewals of leases that this node has served as leader.", func() float64 { return float64(n.fsm.LeaseStats().Renewals) })
	counter("sett_lease_expiries_total", "Leases that have ended because they were not renewed in time.", func() float64 { return float64(n.fsm.LeaseStats().Expiries) })
	gauge("sett_scrub_progress", "Part of the keys that the current scrub has verified, 0 to 1.", func() float64 {
		part, _ := n.fsm.ScrubProgress()
		return part
	})
	gauge("sett_scrub_last_verified_seconds", "Unix time at which all data was last verified against its digest, 0 if never.", func() float64 {
		if _, at := n.fsm.ScrubProgress(); !at.IsZero() {
			return float64(at.Unix())
		}
		return 0
	})
	gauge("sett_digest_differences", "Other servers whose data differed from this node's at the same revision when they were last compared. It must be 0.", func() float64 {
		return float64(n.replica.Load().Jobs().DifferentDigests())
	})
	counter("sett_audit_lost_lines_total", "Lines that could not be written to the audit log.", func() float64 { return float64(n.audit.lostLines()) })
	gauge("sett_applied_index", "Newest log index whose effects are in the data.", func() float64 { return float64(n.fsm.Info().Applied) })
	gauge("sett_commit_index", "Commit index as this node knows it.", func() float64 { return float64(n.consensus.CommitIndex()) })
	gauge("sett_term", "Raft term.", func() float64 { return float64(n.consensus.Term()) })
	gauge("sett_is_leader", "1 on the leader.", func() float64 { return oneIf(n.consensus.IsLeader()) })
	gauge("sett_voters", "Voters of the cluster, including those that are down.", func() (voters float64) {
		for _, s := range n.consensus.Configuration() {
			if s.Voter {
				voters++
			}
		}
		return voters
	})
	gauge("sett_voters_may_fail",
		"Voters that may still fail without a loss of the quorum. The leader has the most reliable value.",
		func() float64 { return float64(n.cluster.Margin().MayFail) })
	gauge("sett_data_bytes", "Bytes of the data store on disk.", func() float64 {
		lsm, vlog := n.store.Engine().Sizes()
		return float64(lsm + vlog)
	})
	gauge("sett_data_wal_bytes", "Bytes of the data store's write-ahead log on disk, which sett_data_bytes includes.", func() float64 {
		_, vlog := n.store.Engine().Sizes()
		return float64(vlog)
	})
	counter("sett_data_merges_total", "Full merges of the data store since it was opened.", func() float64 {
		return float64(n.fsm.Merges())
	})
	gauge("sett_log_bytes", "Bytes of the Raft log on disk.", func() float64 { return float64(n.logs.DiskBytes()) })
	gauge("sett_other_bytes", "Bytes of other files in the data directory: a snapshot that is being installed, and data that was moved aside.", func() float64 {
		return float64(disk{n}.Status().OtherBytes)
	})
	gauge("sett_live_bytes", "Size of the current keys with their values, without the data store's overhead.", func() float64 {
		return float64(n.fsm.Info().LiveBytes)
	})
	gauge("sett_history_bytes", "Size of the old revisions on this node, without the data store's overhead.", func() float64 {
		return float64(n.fsm.Info().HistoryBytes)
	})
	gauge("sett_disk_free_bytes", "Bytes that can still be written to the disk of the data directory, or to that of badger.path if it has less.", func() float64 {
		return float64(disk{n}.freeBytes())
	})
	gauge("sett_install_received_bytes", "Bytes that have arrived of the snapshot that this node is installing, 0 if there is none.", func() float64 {
		received, _ := n.store.Installing()
		return float64(received)
	})
	gauge("sett_install_total_bytes", "Size of the snapshot that this node is installing, 0 if there is none.", func() float64 {
		_, size := n.store.Installing()
		return float64(size)
	})
	counter("sett_log_files_collected_total", "Value-log files of the Raft log that were freed.", func() float64 {
		return float64(n.logs.Stats().CollectedFiles)
	})
	gauge("sett_backup_restorable_seconds",
		"Unix time up to which the backup target restores the cluster, 0 if unknown. The leader has the newest value.",
		func() float64 { return float64(max(n.monitor.State().RestorableTime.Unix(), 0)) })
	gauge("sett_backup_warning", "1 if this node's status has a warning about the backups.",
		func() float64 { return oneIf(n.monitor.State().Warning != "") })
	if s := n.backups; s != nil {
		gauge("sett_backup_last_verified_seconds",
			"Unix time at which this node last read a scheduled backup back and verified it, 0 if never.",
			func() float64 { return float64(s.LastVerified()) })
		gauge("sett_backup_interval_seconds", "The setting backup-interval.", n.cfg.BackupInterval.Seconds)
		counter("sett_backup_failures_total", "Scheduled backups that this node could not make or verify.",
			func() float64 { return float64(s.Failures()) })
		gauge("sett_backup_last_saved_seconds",
			"Unix time at which this node, as the leader, last had all changes at the backup target, 0 if never.",
			func() float64 { return float64(s.LastSaved()) })
		gauge("sett_backup_changes_interval_seconds", "The setting backup-changes-interval.", n.cfg.BackupChangesInterval.Seconds)
		counter("sett_backup_gaps_total", "Full backups that this node has begun because it could not continue the saved changes.",
			func() float64 { return float64(s.Gaps()) })
	}
	if t := n.traces; t != nil {
		counter("sett_trace_spans_total", "Sampled spans that have ended. Only with traces.",
			func() float64 { return float64(t.Recorded()) })
		counter("sett_trace_spans_exported_total", "Spans that the collector has accepted. Only with traces.",
			func() float64 { return float64(t.Exported()) })
	}
}

// phase records that storage work of a phase begins or ends. Work of the same phase may overlap.
func (m *metrics) phase(name string, begin bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if begin {
		if m.active[name]++; m.active[name] == 1 {
			m.began[name] = time.Now()
		}
	} else if m.active[name]--; m.active[name] == 0 {
		m.seconds.WithLabelValues(name).Observe(time.Since(m.began[name]).Seconds())
	}
	m.phases.WithLabelValues(name).Set(float64(min(1, m.active[name])))
}

func (n *Node) phase(name string, begin bool) {
	n.metrics.phase(name, begin)
	if n.opts.Phase != nil {
		n.opts.Phase(name, begin)
	}
}
