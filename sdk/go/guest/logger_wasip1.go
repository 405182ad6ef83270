package wasmfn

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"unsafe"

	"github.com/go-logr/logr"

	"github.com/crossplane/function-sdk-go/logging"
)

// maxLine is the longest line that the host takes.
const maxLine = 64 << 10

// hostLog writes to the host's log.
type hostLog struct{ keysAndValues []any }

func newLogger() logging.Logger { return logging.NewLogrLogger(logr.New(hostLog{})) }

func (hostLog) Init(logr.RuntimeInfo) {}

func (hostLog) Enabled(level int) bool { return level == 0 || debugLogs }

func (l hostLog) Info(level int, message string, keysAndValues ...any) {
	pairs := slices.Concat(l.keysAndValues, keysAndValues)
	for i, value := range pairs {
		pairs[i] = loggable(value)
	}
	line, _ := json.Marshal(map[string]any{"msg": message, "kv": pairs}) // All of it has JSON now.
	// The host shows what is no JSON as it is, such as a line that was cut.
	line = line[:min(len(line), maxLine)]
	// To the host 0 is info, and 1 is debug.
	wasmfnLog(uint32(min(level, 1)), unsafe.Pointer(unsafe.SliceData(line)), uint32(len(line)))
}

func (l hostLog) Error(err error, message string, keysAndValues ...any) {
	l.Info(0, message, append(slices.Clone(keysAndValues), "error", err)...)
}

func (l hostLog) WithValues(keysAndValues ...any) logr.LogSink {
	return hostLog{slices.Concat(l.keysAndValues, keysAndValues)}
}

func (l hostLog) WithName(string) logr.LogSink { return l }

// loggable returns what JSON can hold of a value. To encoding/json, most errors are empty objects.
func loggable(value any) any {
	value = logValue(value)
	switch value.(type) {
	case error, fmt.Stringer:
		return fmt.Sprint(value)
	}
	if text, err := json.Marshal(value); err == nil {
		return json.RawMessage(text)
	}
	return fmt.Sprint(value)
}

// logValue applies a value's own method for logr or slog, as the SDK's logger does. Such methods hide secrets.
func logValue(value any) (result any) {
	defer func() {
		// The value may be a nil pointer.
		if cause := recover(); cause != nil {
			result = fmt.Sprintf("PANIC=%v", cause)
		}
	}()
	switch value := value.(type) {
	case logr.Marshaler:
		return value.MarshalLog()
	case slog.LogValuer:
		return slogValue(slog.AnyValue(value))
	}
	return value
}

func slogValue(value slog.Value) any {
	value = value.Resolve()
	if value.Kind() != slog.KindGroup {
		return value.Any()
	}
	group := map[string]any{}
	for _, attr := range value.Group() {
		group[attr.Key] = loggable(slogValue(attr.Value))
	}
	return group
}
