//go:build linux

package soak

import "testing"

func TestStockModelAcceptsOnlyExactResponses(t *testing.T) {
	for change, right := range map[stockChange]bool{
		{by: 3, decided: true, applied: true, sum: 12}:   true,
		{by: 4, decided: true}:                           true,
		{by: 1}:                                          true,
		{by: 3, decided: true}:                           false,
		{by: 4, decided: true, applied: true, sum: 13}:   false,
		{by: -13, decided: true, applied: true, sum: -4}: false,
		{by: 1, decided: true, applied: true, sum: 11}:   false,
	} {
		if got, _ := stockModel.Step(int64(9), change, nil); got != right {
			t.Errorf("%+v of a stock of 9: accepted is %v", change, got)
		}
	}
}
