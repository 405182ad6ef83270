package wasmfn

import (
	"fmt"
	"hash/fnv"
	"regexp"
	"strings"
)

var (
	dnsLabel = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)
	words    = regexp.MustCompile(`[a-z0-9]+`)
)

// ChildName joins parts to the name of a composed resource, such as ChildName(xr.Resource.GetName(), "bucket"). Where
// that is no DNS label, or has more than 63 characters, it is made one and ends with a hash. Equal parts make equal
// names.
func ChildName(parts ...string) string {
	name := strings.Join(parts, "-")
	if dnsLabel.MatchString(name) {
		return name
	}
	label := strings.Join(words.FindAllString(strings.ToLower(name), -1), "-")
	if label == "" {
		label = "x"
	}
	hash := fnv.New32a()
	hash.Write([]byte(name))
	return fmt.Sprintf("%s-%08x", label[:min(len(label), 54)], hash.Sum32())
}
