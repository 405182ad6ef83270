//go:build ignore

// Kubernetes' unstructured converter copies its whole cache for each new struct field. A server pays that quadratic cost
// once. A module would pay it in every call, for each type that its warm-up request did not use. For a provider's
// types, that takes longer than the rest of the call. The build makes the converter update its cache in place.

package main

import (
	"path/filepath"
	"strings"
)

const (
	converterPackage = "k8s.io/apimachinery/pkg/runtime"

	unlockedRead = "\tfieldCacheMap := fieldCache.value.Load().(fieldsCacheMap)\n"
	lockedRead   = "\tfieldCache.Lock(); defer fieldCache.Unlock();" + unlockedRead

	copyingWrite = `	fieldCache.Lock()
	defer fieldCache.Unlock()
	fieldCacheMap = fieldCache.value.Load().(fieldsCacheMap)
	newFieldCacheMap := make(fieldsCacheMap)
	for k, v := range fieldCacheMap {
		newFieldCacheMap[k] = v
	}
	newFieldCacheMap[structField{structType, field}] = info
	fieldCache.value.Store(newFieldCacheMap)
`
	inPlaceWrite = "\tfieldCacheMap[structField{structType, field}] = info"
)

// editFieldCache leaves the converter unchanged unless it has exactly the expected code. It keeps the line numbers.
func (b *builder) editFieldCache(o overlay, packages []goPackage) error {
	for _, pkg := range packages {
		if pkg.ImportPath != converterPackage {
			continue
		}
		path := filepath.Join(pkg.Dir, "converter.go")
		source := string(o.read(path))
		if strings.Count(source, unlockedRead) != 1 || strings.Count(source, copyingWrite) != 1 {
			return nil
		}
		lines := strings.Repeat("\n", strings.Count(copyingWrite, "\n"))
		edit := strings.NewReplacer(unlockedRead, lockedRead, copyingWrite, inPlaceWrite+lines)
		return b.replace(o, path, []byte(edit.Replace(source)))
	}
	return nil
}
