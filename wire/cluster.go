package wire

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"time"

	"github.com/settkv/sett/kv"
)

// Settings is the JSON form of the cluster settings.
type Settings struct {
	HistoryRetention      string `json:"history_retention"` // a duration such as 1h30m
	HistoryRetentionBytes uint64 `json:"history_retention_bytes"`
	MaxKeyBytes           uint64 `json:"max_key_bytes"`
	MaxValueBytes         uint64 `json:"max_value_bytes"`
	MaxRequestBytes       uint64 `json:"max_request_bytes"`
	MaxRevisionKeys       uint64 `json:"max_revision_keys,omitzero"` // absent below feature level 3, like the next two
	UndoWindow            string `json:"undo_window,omitzero"`
	UndoWindowBytes       uint64 `json:"undo_window_bytes,omitzero"`
	PreferredLeaders      string `json:"preferred_leaders,omitzero"` // ids, separated by commas
}

// NewSettings converts cluster settings to their JSON form.
func NewSettings(s kv.ClusterSettings) Settings {
	window := ""
	if s.UndoWindow != 0 || s.UndoWindowBytes != 0 {
		window = kv.FormatDuration(s.UndoWindow)
	}
	return Settings{
		kv.FormatDuration(s.HistoryRetention), s.HistoryRetentionBytes,
		s.MaxKeyBytes, s.MaxValueBytes, s.MaxRequestBytes, s.MaxRevisionKeys, window, s.UndoWindowBytes, s.PreferredLeaders,
	}
}

// Settings converts s to cluster settings.
func (s *Settings) Settings() (kv.ClusterSettings, error) {
	parse := func(name, text string) (time.Duration, error) {
		d, err := time.ParseDuration(text)
		if err != nil {
			err = fmt.Errorf(`%s %s is not a duration such as "1h" or "30m"`, name, Quote(text))
		}
		return d, err
	}
	d, badRetention := parse("history_retention", s.HistoryRetention)
	window, badWindow := parse("undo_window", cmp.Or(s.UndoWindow, "0"))
	return kv.ClusterSettings{
		HistoryRetention: d, HistoryRetentionBytes: s.HistoryRetentionBytes,
		MaxKeyBytes: s.MaxKeyBytes, MaxValueBytes: s.MaxValueBytes, MaxRequestBytes: s.MaxRequestBytes,
		MaxRevisionKeys: s.MaxRevisionKeys, UndoWindow: window, UndoWindowBytes: s.UndoWindowBytes,
		PreferredLeaders: s.PreferredLeaders,
	}, cmp.Or(badRetention, badWindow)
}

// ParseSettings parses a body that contains the settings to change. It rejects unknown fields and values out of
// bounds.
func ParseSettings(body []byte) (c kv.SettingsChange, err error) {
	var f struct {
		HistoryRetention      *Span   `json:"history_retention"`
		HistoryRetentionBytes *limit  `json:"history_retention_bytes"`
		MaxKeyBytes           *size   `json:"max_key_bytes"`
		MaxValueBytes         *size   `json:"max_value_bytes"`
		MaxRequestBytes       *size   `json:"max_request_bytes"`
		MaxRevisionKeys       *uint64 `json:"max_revision_keys"`
		UndoWindow            *Span   `json:"undo_window"`
		UndoWindowBytes       *size   `json:"undo_window_bytes"`
		PreferredLeaders      *string `json:"preferred_leaders"`
	}
	if err := Parse(body, &f); err != nil {
		return c, err
	}
	c = kv.SettingsChange{
		HistoryRetention: (*time.Duration)(f.HistoryRetention), HistoryRetentionBytes: (*uint64)(f.HistoryRetentionBytes),
		MaxKeyBytes: (*uint64)(f.MaxKeyBytes), MaxValueBytes: (*uint64)(f.MaxValueBytes), MaxRequestBytes: (*uint64)(f.MaxRequestBytes),
		MaxRevisionKeys: f.MaxRevisionKeys, UndoWindow: (*time.Duration)(f.UndoWindow), UndoWindowBytes: (*uint64)(f.UndoWindowBytes),
		PreferredLeaders: f.PreferredLeaders,
	}
	if err := c.Check(); err != nil {
		return kv.SettingsChange{}, badBody("has a bad value: %s", kv.AsError(err).Msg)
	}
	return c, nil
}

// Cluster is the response to GET /v1/cluster.
type Cluster struct {
	kv.ClusterInfo
	Settings Settings `json:"settings"`
}

// ClusterWithHealth is the response to GET /v1/cluster with the parameter health.
type ClusterWithHealth struct {
	Cluster
	Health *kv.ClusterHealth `json:"health,omitempty"`
}

// These types are the small requests and responses. kv.MemberSpec, kv.Member and kv.Status are sent as they are.
type (
	// Transfer requests another leader. If To is nil, any voter may become leader.
	Transfer struct {
		To *string `json:"to,omitzero"`
	}
	// Leader is the response to a Transfer.
	Leader struct {
		Leader string `json:"leader"`
	}
	// Snapshot is the response to a request for a Raft snapshot.
	Snapshot struct {
		Index uint64 `json:"snapshot_index"`
	}
	// Compact requests the removal of the history before Revision.
	Compact struct {
		Revision kv.Revision `json:"revision"`
	}
	// Compaction is the response to a Compact. It is the JSON form of kv.Compaction.
	Compaction struct {
		To     kv.Revision `json:"compacted_to"`
		HeldBy []string    `json:"held_by"`
		Erased bool        `json:"erased,omitzero"`
	}
	// HoldHistory requests a pin.
	HoldHistory struct {
		Revision kv.Revision `json:"revision"`
		TTL      TTL         `json:"ttl"`
	}
	// Pin is the JSON form of a kv.Pin.
	Pin struct {
		ID        string      `json:"id"`
		Revision  kv.Revision `json:"revision"`
		ExpiresAt time.Time   `json:"expires_at"`
	}
	// Pins lists all pins.
	Pins struct {
		Pins []Pin `json:"pins"`
	}
	// Loaded is the response to a bulk load.
	Loaded struct {
		Applied        uint64      `json:"applied"`
		Revision       kv.Revision `json:"revision"`
		SkippedLeased  uint64      `json:"skipped_leased,omitzero"`
		SkippedExpired uint64      `json:"skipped_expired,omitzero"`
		SkippedEqual   uint64      `json:"skipped_equal,omitzero"`
	}
	// Deleted is the response to the deletion of a range.
	Deleted struct {
		Deleted  uint64      `json:"deleted"`
		Revision kv.Revision `json:"revision"`
		// Pages has the revisions that have deleted the keys, unless that was Revision alone. A pointer keeps the type comparable.
		Pages *[]kv.Revision `json:"pages,omitzero"`
	}
	// Page is one page of a listing.
	Page struct {
		Revision             kv.Revision `json:"revision"`
		Items                []kv.Item   `json:"items"`
		CommonPrefixes       []string    `json:"common_prefixes"`
		CommonPrefixesBase64 [][]byte    `json:"common_prefixes_base64"`
		Count                uint64      `json:"count"`
		More                 bool        `json:"more"`
		Next                 string      `json:"next"`
	}
)

// NewPins returns the list of all pins.
func NewPins(pins []kv.Pin) Pins {
	return Pins{mapped(pins, func(p kv.Pin) Pin { return Pin(p) })}
}

// Restored is the response to a restore.
type Restored struct {
	Revision kv.Revision `json:"revision"`
	Keys     uint64      `json:"keys"`
	SHA256   string      `json:"sha256"`
	Repeated bool        `json:"repeated"`
}

// NewRestored returns the response for r.
func NewRestored(r kv.Restored) Restored {
	return Restored{Revision: r.Revision, Keys: r.Keys, SHA256: hex.EncodeToString(r.SHA256[:]), Repeated: r.Repeated}
}

// Result returns the result that r describes.
func (r Restored) Result() (kv.Restored, error) {
	sum, err := ParseSHA256(r.SHA256)
	if err != nil {
		err = fmt.Errorf("%s is not a SHA-256 hash", Quote(r.SHA256))
	}
	return kv.Restored{Revision: r.Revision, Keys: r.Keys, SHA256: sum, Repeated: r.Repeated}, err
}
