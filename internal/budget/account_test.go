package budget

import "testing"

func TestBigRequestAndSmallOnesCoexist(t *testing.T) {
	for _, size := range []int64{60 * mib, 64 * mib, 110 * mib} {
		a := New(64 * mib).Requests
		big, early, late := Grant{Account: a}, Grant{Account: a}, Grant{Account: a}
		if err := early.Grow(mib); err != nil {
			t.Fatal(err)
		}
		for big.held < size {
			if err := big.Grow(mib); err != nil {
				t.Fatalf("a request of %d bytes was rejected at %d beside a small one", size, big.held)
			}
		}
		if err := late.Grow(7 * mib); err != nil {
			t.Errorf("a small request was rejected beside one of %d bytes", size)
		}
		if late.Fits(1) || early.Fits(2*size) {
			t.Errorf("the others may exceed their allowance beside a request of %d bytes", size)
		}
		if !big.Fits(mib) {
			t.Errorf("requests within their allowance stop one of %d bytes", size)
		}
		big.Release()
		if err := late.Grow(mib); err != nil || big.Fits(64*mib) {
			t.Errorf("an oversized request fits beside %d bytes: %v", a.Used(), err)
		}
		early.Release()
		late.Release()
		if a.Used() != 0 || a.major != 0 {
			t.Errorf("%d bytes are left, %d of them of a big request", a.Used(), a.major)
		}
	}
}
