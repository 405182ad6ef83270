// Code generated for a test. DO NOT EDIT.

package v1

type (
	Bucket  struct{ Rules map[string][]*Rule }
	Rule    struct{ Name string }
	Aliased struct{ Name string }
	Unnamed struct{ Name string }
	Dead    struct {
		Name string `json:"marker-dead"`
	}
)

var Scheme = []any{&Bucket{}, &Aliased{}, &Unnamed{}}
