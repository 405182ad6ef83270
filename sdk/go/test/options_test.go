package wasmfn

import "testing"

func TestWarmUpAcceptsWindowsEncodings(t *testing.T) {
	t.Cleanup(WarmUp(nil))
	for _, sample := range []string{"\ufeff{}\r\n", "\xff\xfe{\x00}\x00"} {
		WarmUp([]byte(sample))()
		if _, err := warmUpRequest(); err != nil {
			t.Errorf("%q: %v", sample, err)
		}
	}
}
