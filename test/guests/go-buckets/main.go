// A guest (ABI v1) in two versions, which composes a bucket. `spec.does` of the composite resource chooses
// one of the things that make versions hard to compare. With rules in its config, it follows those instead.
package main

import (
	secure "crypto/rand"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

// Set by the linker.
var version string

var started = time.Now()

func main() {}

func answer(request []byte) []byte {
	if rules, ok := rulesOf(request); ok {
		return applyRules(rules, request)
	}
	isNew := version == "2"
	spec, _ := decode(at(request, 2, 1, 1))["spec"].(object)
	password := string(at(request, 2, 2, 2, 2, 2))
	region, _ := spec["region"].(string)
	if region == "" && isNew {
		return fatal("spec.region is required")
	}
	if region == "eu" {
		region = map[bool]string{false: "eu-west-1", true: "eu-central-1"}[isNew]
	}
	bucket := object{"region": region}
	rest := ""
	switch spec["does"] {
	case "versioning":
		bucket["versioning"] = isNew
	case "time":
		time.Sleep(time.Millisecond)
		bucket["v"+version] = time.Now().UTC().Format(time.RFC3339Nano)
	case "start":
		bucket["started"] = started.Format(time.RFC3339Nano)
	case "random":
		bucket["id"] = fmt.Sprint(secure.Text(), rand.Int())
	case "stopwatch":
		bucket["took"] = time.Since(started).String()
	case "map":
		zones := "abcdefgh"
		if isNew {
			zones = ""
			for zone := range map[string]int{"a": 0, "b": 0, "c": 0, "d": 0, "e": 0, "f": 0, "g": 0, "h": 0} {
				zones += zone
			}
		}
		bucket["zones"] = zones
	case "call":
		question := []byte(fmt.Sprintf(`{"method":"GET","url":%q}`, spec["url"]))
		ask(share(question), uint32(len(question)))
	case "password":
		if isNew {
			bucket["length"] = len(password)
		}
	case "key":
		if isNew && password != "" && !strings.HasPrefix(password, "-----BEGIN") {
			return fatal("no key")
		}
	case "given":
		bucket["v"+version] = fmt.Sprint(decode(at(request, 4))["config"], " ", map[bool]string{true: "acl"}[strings.Contains(string(at(request, 3)), "acl")], " ", string(at(request, 2, 2, 1)), " ", decode(at(request, 5)))
	case "require", "require-new":
		if isNew || spec["does"] == "require" {
			rest = field(5, field(2, field(1, "settings")+field(2, field(1, "v1")+field(2, "ConfigMap")+field(3, "settings"))))
			if at(request, 8) == nil {
				return []byte(rest)
			}
			bucket["settings"] = decode(at(request, 8, 2, 1, 1))["data"]
		}
	case "rest":
		rest = field(3, "\x08\x02"+field(2, "version "+version)) +
			field(4, encode(object{"version": version})) +
			field(6, field(1, "Sized")+field(3, "V"+version)) +
			composed("v"+version, object{"kind": "Topic"}) +
			composed("login", object{"kind": "Secret", "stringData": object{"password": "hunter2-" + version}})
	case "fail":
		return fatal("no way")
	case "panic":
		panic("version " + version)
	case "fail-old":
		if !isNew {
			return fatal("no way")
		}
	case "spin":
		for isNew {
		}
	}
	return []byte(field(2, at(request, 3)) + rest +
		composed("policy", object{"kind": "BucketPolicy"}) +
		composed("bucket", object{"kind": "Bucket", "spec": object{"forProvider": bucket}}) +
		composed("acl", object{"kind": "BucketACL"}))
}

func composed(name string, resource object) string {
	resource["apiVersion"] = "s3.example.org/v1"
	return field(2, field(2, field(1, name)+field(2, field(1, encode(resource)))))
}

func fatal(message string) []byte { return []byte(field(3, "\x08\x01"+field(2, message))) }
