package wasmfn

import (
	"strings"
	"testing"
)

func TestChildName(t *testing.T) {
	long := strings.Repeat("a", 60)
	cases := map[string]struct {
		parts []string
		want  string
	}{
		"Short":      {parts: []string{"world", "bucket"}, want: "world-bucket"},
		"Longest":    {parts: []string{long, "ab"}, want: long + "-ab"},
		"TooLong":    {parts: []string{long, "abc"}, want: strings.Repeat("a", 54) + "-ed62b51c"},
		"Characters": {parts: []string{"My.Team", "x"}, want: "my-team-x-8719a11b"},
		"Nothing":    {parts: []string{"", ""}, want: "x-280c9438"},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			got := ChildName(tc.parts...)
			if got != tc.want {
				t.Errorf("got %s, want %s", got, tc.want)
			}
			if !dnsLabel.MatchString(got) {
				t.Errorf("%s is no DNS label", got)
			}
		})
	}
}
