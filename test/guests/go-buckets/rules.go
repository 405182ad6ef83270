package main

import (
	secure "crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

// pipelineState is what one step passes to the next, with the XR's spec and metadata, and the required resources.
type pipelineState struct {
	resources, context, status, spec, metadata, required object
}

// rulesOf returns the rules in the step's config. The second version prefers `nextRules`.
func rulesOf(request []byte) ([]any, bool) {
	config, _ := decode(at(request, 4))["config"].(object)
	if rules, ok := config["nextRules"].([]any); ok && version == "2" {
		return rules, true
	}
	rules, ok := config["rules"].([]any)
	return rules, ok
}

// applyRules acts as an ordinary step of a pipeline: it keeps the desired state and context, and edits them.
func applyRules(rules []any, request []byte) []byte {
	state := pipelineState{resources: object{}, context: decode(at(request, 5)), status: object{}, required: object{}}
	state.spec, _ = decode(at(request, 2, 1, 1))["spec"].(object)
	state.metadata, _ = decode(at(request, 2, 1, 1))["metadata"].(object)
	if status, ok := decode(at(request, 3, 1, 1))["status"].(object); ok {
		state.status = status
	}
	for _, entry := range all(at(request, 3), 2) {
		state.resources[string(at(entry, 1))] = decode(at(entry, 2, 1))
	}
	for _, entry := range all(request, 8) {
		state.required[string(at(entry, 1))] = decode(at(entry, 2, 1, 1))
	}
	for _, item := range rules {
		rule := item.(object)
		if path, ok := rule["when"].(string); ok && !state.has(path) {
			continue
		}
		if path, ok := rule["unless"].(string); ok && state.has(path) {
			continue
		}
		if message, ok := rule["fatal"].(string); ok {
			return fatal(message)
		}
		state.apply(rule, request)
	}
	desired := field(1, field(1, encode(object{"status": state.status})))
	for _, name := range slices.Sorted(maps.Keys(state.resources)) {
		desired += field(2, field(1, name)+field(2, field(1, encode(state.resources[name].(object)))+"\x18\x01"))
	}
	return []byte(field(2, desired) + field(4, encode(state.context)))
}

// has looks up a path such as `context.vpc` or `resources.db.metadata.labels.tier`.
func (s pipelineState) has(path string) bool {
	var value any = object{"resources": s.resources, "context": s.context, "status": s.status, "spec": s.spec, "metadata": s.metadata, "required": s.required}
	for key := range strings.SplitSeq(path, ".") {
		parent, _ := value.(object)
		value = parent[key]
	}
	return value != nil
}

func (s pipelineState) apply(rule object, request []byte) {
	if url, ok := rule["call"].(string); ok {
		message := fmt.Appendf(nil, `{"method":"GET","url":%q}`, url)
		ask(share(message), uint32(len(message)))
	}
	if name, ok := rule["compose"].(string); ok {
		data := object{"name": name}
		if rule["password"] == true {
			data["password"] = secure.Text()
		}
		if rule["listsSpec"] == true {
			data["keys"] = specKeys(request)
		}
		resource := object{"apiVersion": "v1", "kind": "ConfigMap", "data": data}
		fields, _ := rule["fields"].(object)
		maps.Copy(resource, fields)
		s.resources[name] = resource
	}
	if name, ok := rule["drop"].(string); ok {
		delete(s.resources, name)
	}
	if metadata, ok := rule["metadata"].(object); ok {
		for _, resource := range s.resources {
			resource.(object)["metadata"] = metadata
		}
	}
	if key, ok := rule["forget"].(string); ok {
		delete(s.context, key)
	}
	context, _ := rule["context"].(object)
	maps.Copy(s.context, context)
	status, _ := rule["status"].(object)
	maps.Copy(s.status, status)
}

// specKeys lists the keys of the XR's spec in the request's order, as JavaScript does.
func specKeys(request []byte) string {
	var keys []string
	for _, entry := range all(at(request, 2, 1, 1), 1) {
		if string(at(entry, 1)) == "spec" {
			for _, member := range all(at(entry, 2, 5), 1) {
				keys = append(keys, string(at(member, 1)))
			}
		}
	}
	return strings.Join(keys, ",")
}

// all returns every occurrence of a field.
func all(message []byte, wanted protowire.Number) (values [][]byte) {
	for len(message) > 0 {
		number, _, size := protowire.ConsumeField(message)
		if number == wanted {
			values = append(values, at(message[:size], wanted))
		}
		message = message[size:]
	}
	return values
}
