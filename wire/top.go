package wire

import (
	"math"

	"github.com/settkv/sett/kv"
)

// Top is the JSON form of a kv.Top.
type Top struct {
	Seconds  float64  `json:"seconds"`
	Total    TopRates `json:"total"`
	Prefixes []TopRow `json:"prefixes"`
	Keys     []TopRow `json:"keys"`
	Clients  []TopRow `json:"clients"`
	Missing  []string `json:"missing,omitzero"`
}

// TopRates are the rates of a kv.TopRow.
type TopRates struct {
	Reads  float64 `json:"reads"`
	Writes float64 `json:"writes"`
	Bytes  float64 `json:"bytes"`
}

// TopRow is the JSON form of a kv.TopRow.
type TopRow struct {
	Name       text `json:"name,omitzero"`
	NameBase64 blob `json:"name_base64,omitzero"`
	TopRates
}

// NewTop returns the JSON form of t. It rounds the numbers to two decimals.
func NewTop(t kv.Top) Top {
	round := func(n float64) float64 { return math.Round(n*100) / 100 }
	row := func(r kv.TopRow) TopRow {
		f := TopRow{TopRates: TopRates{round(r.Reads), round(r.Writes), round(r.Bytes)}}
		f.Name, f.NameBase64 = split(r.Name)
		return f
	}
	return Top{round(t.Seconds), row(t.Total).TopRates, mapped(t.Prefixes, row), mapped(t.Keys, row), mapped(t.Clients, row), t.Missing}
}

// Top returns what f describes.
func (f *Top) Top() (kv.Top, error) {
	row := func(r TopRow) kv.TopRow {
		return kv.TopRow{Name: either(r.Name, r.NameBase64), Reads: r.Reads, Writes: r.Writes, Bytes: r.Bytes}
	}
	return kv.Top{
		Seconds: f.Seconds, Total: row(TopRow{TopRates: f.Total}), Missing: f.Missing,
		Prefixes: mapped(f.Prefixes, row), Keys: mapped(f.Keys, row), Clients: mapped(f.Clients, row),
	}, nil
}
