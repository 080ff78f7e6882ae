package simulation

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"reflect"
	"slices"
	"sync"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	corescheme "k8s.io/client-go/kubernetes/scheme"

	hapticscheme "github.com/holdfast-project/holdfast/generated/clientset/versioned/scheme"
)

// decodeCache caches decoded objects by their JSON. Several checkers and every process read each
// version of a Lease, and decoding them took a quarter of the run time.
var decodeCache = struct {
	sync.Mutex
	objects map[string]any
}{objects: map[string]any{}}

func clearDecodeCache() {
	decodeCache.Lock()
	defer decodeCache.Unlock()
	clear(decodeCache.objects)
}

// decodeAs returns a pointer to the decoded value. The value is shared and must not be modified.
func decodeAs(kind reflect.Type, raw []byte) (any, error) {
	decodeCache.Lock()
	defer decodeCache.Unlock()
	if known, ok := decodeCache.objects[string(raw)]; ok && reflect.TypeOf(known).Elem() == kind {
		return known, nil
	}
	object := reflect.New(kind).Interface()
	if err := json.Unmarshal(raw, object); err != nil {
		return nil, err
	}
	decodeCache.objects[string(raw)] = object
	return object, nil
}

// decode decodes a stored object. The result is shared and must not be modified.
func decode[T any](raw []byte) *T {
	object, err := decodeAs(reflect.TypeFor[T](), raw)
	if err != nil {
		panic(fmt.Sprintf("stored object does not decode: %v", err))
	}
	return object.(*T)
}

func encode(tree map[string]any) []byte {
	raw, _ := json.Marshal(tree) // tree was decoded from JSON, so it always encodes.
	return raw
}

// cachingSerializer decodes for clientsets by copying objects from decodeCache.
type cachingSerializer struct{ runtime.Serializer }

// Clientsets always use the serializer of their scheme, so replace it there.
func init() {
	for _, codecs := range []serializer.CodecFactory{corescheme.Codecs, hapticscheme.Codecs} {
		for i, info := range codecs.SupportedMediaTypes() {
			if info.MediaType == runtime.ContentTypeJSON {
				codecs.SupportedMediaTypes()[i].Serializer = cachingSerializer{info.Serializer}
				useEventLines(info.StreamSerializer)
			}
		}
	}
}

func (s cachingSerializer) Decode(raw []byte, defaults *schema.GroupVersionKind, into runtime.Object) (runtime.Object, *schema.GroupVersionKind, error) {
	if into == nil { // The object of a watch event, or an error response.
		if into = emptyObjectFor(raw); into == nil {
			return s.Serializer.Decode(raw, defaults, nil)
		}
	}
	// Lists differ in their resourceVersion even if their items do not, so cache them without it.
	key := raw
	listVersion := ""
	list, isList := into.(metav1.ListMetaAccessor)
	if isList {
		key, listVersion = cutListVersion(raw)
	}
	known, err := decodeAs(reflect.TypeOf(into).Elem(), key)
	if err != nil {
		return s.Serializer.Decode(raw, defaults, into)
	}
	reflect.ValueOf(into).Elem().Set(reflect.ValueOf(known.(runtime.Object).DeepCopyObject()).Elem())
	if listVersion != "" {
		list.GetListMeta().SetResourceVersion(listVersion)
	}
	kind := into.GetObjectKind().GroupVersionKind()
	return into, &kind, nil
}

// cutListVersion returns a list with an empty resourceVersion, and the resourceVersion that it had.
func cutListVersion(raw []byte) (list []byte, version string) {
	const before, after = `"resourceVersion":"`, `"},"items":[`
	end := bytes.Index(raw, []byte(after))
	start := bytes.LastIndex(raw[:max(end, 0)], []byte(before))
	if start < 0 {
		return raw, ""
	}
	start += len(before)
	return slices.Concat(raw[:start], raw[end:]), string(raw[start:end])
}

// emptyObjectFor returns an empty object of the kind that raw declares, or nil if it is unknown.
func emptyObjectFor(raw []byte) runtime.Object {
	var declared metav1.TypeMeta
	decoder := jsontext.NewDecoder(bytes.NewBuffer(raw))
	// The server writes apiVersion and kind first, so only the first five tokens are needed.
	for previous, n := "", 0; n < 5; n++ {
		token, err := decoder.ReadToken()
		if err != nil {
			return nil
		}
		switch previous {
		case "apiVersion":
			declared.APIVersion = token.String()
		case "kind":
			declared.Kind = token.String()
		}
		previous = token.String()
	}
	for _, scheme := range []*runtime.Scheme{corescheme.Scheme, hapticscheme.Scheme} {
		if object, err := scheme.New(declared.GroupVersionKind()); err == nil {
			return object
		}
	}
	return nil
}

// useEventLines makes watches rely on the server's layout of one event per line. client-go would
// otherwise parse each event five times before it reaches the object.
func useEventLines(stream *runtime.StreamSerializerInfo) {
	stream.Framer = lineFramer{stream.Framer}
	stream.Serializer = eventSerializer{stream.Serializer}
}

// lineFramer reads one frame per line.
type lineFramer struct{ runtime.Framer }

func (lineFramer) NewFrameReader(r io.ReadCloser) io.ReadCloser {
	return &lineReader{Closer: r, lines: bufio.NewReader(r)}
}

type lineReader struct {
	io.Closer
	lines *bufio.Reader
	rest  []byte
}

// Read returns the rest of the current line, and io.ErrShortBuffer if it does not fit.
func (r *lineReader) Read(p []byte) (n int, err error) {
	if len(r.rest) == 0 {
		line, err := r.lines.ReadBytes('\n')
		if err != nil {
			return 0, err
		}
		r.rest = line
	}
	n = copy(p, r.rest)
	r.rest = r.rest[n:]
	if len(r.rest) > 0 {
		return n, io.ErrShortBuffer
	}
	return n, nil
}

// eventSerializer splits a watch event into its type and its object.
type eventSerializer struct{ runtime.Serializer }

func (s eventSerializer) Decode(raw []byte, defaults *schema.GroupVersionKind, into runtime.Object) (runtime.Object, *schema.GroupVersionKind, error) {
	event, isEvent := into.(*metav1.WatchEvent)
	rest, hasType := bytes.CutPrefix(raw, []byte(`{"type":"`))
	kind, rest, _ := bytes.Cut(rest, []byte(`","object":`))
	object, hasObject := bytes.CutSuffix(rest, []byte("}\n"))
	if !isEvent || !hasType || !hasObject {
		return s.Serializer.Decode(raw, defaults, into)
	}
	event.Type = string(kind)
	event.Object.Raw = bytes.Clone(object)
	return event, defaults, nil
}
