package checkpoint

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/compress/zstd"
)

// This file is an independent implementation of the stored format, written from its specification.
// It uses only plain types from this package and package plan, so a bug is unlikely to be in both
// implementations.

func refHex(s string) string {
	sum := sha256.Sum256([]byte(s))
	return hex.EncodeToString(sum[:])
}

func refChecksum(content string) string { return "sha256:" + refHex(content) }

func refPlanDigest(s string) string { return fmt.Sprintf("%016x", xxhash.Sum64String(s)) }

// The encoder and decoder are shared because each holds a window of several MiB.
var (
	refEncoder = sync.OnceValue(func() *zstd.Encoder {
		e, err := zstd.NewWriter(nil)
		if err != nil {
			panic(err)
		}
		return e
	})
	refDecoder = sync.OnceValue(func() *zstd.Decoder {
		d, err := zstd.NewReader(nil)
		if err != nil {
			panic(err)
		}
		return d
	})
)

func refPack(content string) string {
	return base64.StdEncoding.EncodeToString(refEncoder().EncodeAll([]byte(content), nil))
}

func refUnpack(t testing.TB, text string) string {
	t.Helper()
	packed, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		t.Fatalf("base64: %v", err)
	}
	content, err := refDecoder().DecodeAll(packed, nil)
	if err != nil {
		t.Fatalf("zstd: %v", err)
	}
	return string(content)
}

// refFile is one auxiliary file in the reference implementation.
type refFile struct {
	family              int
	name, path, runtime string
	reload              bool
	content             string
	compressed          bool
}

// seal returns the HMAC for the sealed families 7 and 8, and "" for the others.
func (f refFile) seal() string {
	if f.family < 7 {
		return ""
	}
	return refSealWith("installation key", f.content)
}

func refSealWith(key, content string) string {
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write([]byte(content))
	return hex.EncodeToString(mac.Sum(nil))
}

func (f refFile) IdentityChecksum() string {
	if f.family < 7 {
		return refChecksum(f.content)
	}
	return "hmac-sha256:" + f.seal()
}

func (f refFile) kind() string {
	return [...]string{"", "HAProxyMapFile", "HAProxyGeneralFile", "Secret", "Secret", "HAProxyCRTListFile", "HAProxyGeneralFile", "Secret", "Secret"}[f.family]
}

func (f refFile) planKind() string {
	return [...]string{"", "map", "general", "cert", "ca", "crtlist", "ca", "general", "map"}[f.family]
}

func (f refFile) contentSuffix() string {
	ca := "false"
	if f.family == 4 || f.family == 6 {
		ca = "true"
	}
	return "-content-" + refHex(f.kind()+"\x00"+f.path+"\x00"+f.IdentityChecksum()+"\x00"+ca)
}

const refConfiguration = "global\n  log stdout\n\ndefaults\n  mode http\n\nbackend be\n  # a comment\n  server s1 10.0.0.1:80\n"

// refFiles returns the default files in canonical order: by family number, then by name.
func refFiles() []refFile {
	return []refFile{
		{family: 1, name: "/etc/haproxy/maps/host.map", path: "/etc/haproxy/maps/host.map", runtime: "maps/host.map", content: "# hosts\na.example be one\nb.example be\n", compressed: true},
		{family: 1, name: "/etc/haproxy/maps/void.map", path: "/etc/haproxy/maps/void.map", runtime: "maps/void.map"},
		{family: 2, name: "503.http", path: "/etc/haproxy/general/503.http", runtime: "general/503.http", reload: true, content: "HTTP/1.0 503 Service Unavailable\r\n\r\n"},
		{family: 3, name: "a_example.pem", path: "/etc/haproxy/ssl/a_example.pem", runtime: "ssl/a_example.pem", content: "certificate and key, not really\n"},
		{family: 4, name: "clients.pem", path: "/etc/haproxy/ssl/clients.pem", runtime: "ssl/clients.pem", content: strings.Repeat("authority ", 50), compressed: true},
		{family: 5, name: "list.txt", path: "/etc/haproxy/ssl/list.txt", runtime: "ssl/list.txt", content: "/etc/haproxy/ssl/a_example.pem a.example\n"},
		{family: 6, name: "bundle.pem", path: "/etc/haproxy/general/bundle.pem", runtime: "general/bundle.pem", content: "another authority\n"},
	}
}

// refSecretFiles returns the secret file that HAPTIC 0.10 supports. With 7 lists it adds the types
// that HAPTIC's main branch supports.
func refSecretFiles(lists int) []refFile {
	files := []refFile{{family: 7, name: "sso", path: "secrets/sso", runtime: "secrets/sso", content: "hunter2"}}
	if lists == 7 {
		files = append(files,
			refFile{family: 7, name: "tickets", path: "ssl/tickets", runtime: "ssl/tickets", reload: true, content: "b2xk\n"},
			refFile{family: 8, name: "keys.map", path: "keys.map", runtime: "maps/keys.map", content: "key client\n"})
	}
	return files
}

// refContentChecksum hashes general files by name, then maps, certificates, CA files, crt-lists
// and secret files by path.
func refContentChecksum(configuration string, files []refFile) string {
	text := configuration
	for _, name := range []string{"503.http", "bundle.pem"} {
		for _, f := range files {
			if (f.family == 2 || f.family == 6) && f.name == name {
				text += f.name + f.content
			}
		}
	}
	for _, family := range []int{1, 3, 4, 5, 7, 8} {
		for _, f := range files {
			switch {
			case f.family != family:
			case family < 7:
				text += f.path + f.content
			default:
				text += f.path + f.seal()
			}
		}
	}
	return refHex(text)[:16]
}

// refSetID returns the set ID over 5, 6 or 7 lists. Families 2 and 6 share one list.
func refSetID(files []refFile, lists int) string {
	items := map[int][]string{}
	sums := map[int]string{}
	for _, f := range files {
		list := f.family
		item := fmt.Sprintf(`{"Path":%q}`, f.path)
		switch {
		case f.family == 2:
			item = fmt.Sprintf(`{"Filename":%q,"Path":%q,"IsCaFile":false,"ReloadOnPush":%t}`, f.name, f.path, f.reload)
		case f.family == 6:
			list = 2
			item = fmt.Sprintf(`{"Filename":%q,"Path":%q,"IsCaFile":true,"ReloadOnPush":null}`, f.name, f.path)
		case f.family == 7 && lists == 7:
			item = fmt.Sprintf(`{"Path":%q,"Seal":%q,"HAProxyReads":%t}`, f.path, f.seal(), f.reload)
		case f.family > 6:
			item = fmt.Sprintf(`{"Path":%q,"Seal":%q}`, f.path, f.seal())
		}
		items[list] = append(items[list], item)
		sums[list] += f.IdentityChecksum()
	}
	var fields []string
	checksums := ""
	for i, name := range []string{"MapFiles", "SSLCertificates", "SSLCaFiles", "GeneralFiles", "CRTListFiles", "SecretFiles", "SensitiveMapFiles"}[:lists] {
		list := []int{1, 3, 4, 2, 5, 7, 8}[i]
		value := "null"
		if items[list] != nil {
			value = "[" + strings.Join(items[list], ",") + "]"
		}
		fields = append(fields, `"`+name+`":`+value)
		checksums += sums[list]
	}
	return "content-sha256:" + refHex("{"+strings.Join(fields, ",")+"}"+checksums)
}

// refPlanJSON returns the canonical plan JSON, including its ID, and the ID itself.
func refPlanJSON(configuration string, files []refFile) (text, id string) {
	cut1 := strings.Index(configuration, "defaults")
	cut2 := strings.Index(configuration, "backend be")
	if cut1 < 0 || cut2 < cut1 {
		cut1 = 0
		cut2 = 0
	}
	section := func(kind, name, text string) string {
		return fmt.Sprintf(`{"kind":%q,"name":%q,"textDigest":%q,"length":%d}`, kind, name, refPlanDigest(text), len(text))
	}
	sections := strings.Join([]string{
		section("core", "global", configuration[:cut1]),
		section("profile", "http", configuration[cut1:cut2]),
		section("backend", "be", configuration[cut2:]),
	}, ",")
	rows := []string{fmt.Sprintf(`{"path":"haproxy.cfg","kind":"config","reloadOnChange":true,"digest":%q,"size":%d}`, refPlanDigest(configuration), len(configuration))}
	for _, f := range files {
		digest := refPlanDigest(f.content)
		seal := ""
		if f.seal() != "" {
			digest = ""
			seal = `,"seal":"` + f.seal() + `"`
		}
		rows = append(rows, fmt.Sprintf(`{"path":%q,"kind":%q,"reloadOnChange":%t,"digest":%q,"size":%d%s}`,
			f.runtime, f.planKind(), f.reload, digest, len(f.content), seal))
	}
	_, body, _ := strings.Cut(configuration[cut1:cut2], "\n")
	record := `{"name":"be","shape":"dynamic","servers":[{"name":"s1","address":"10.0.0.1","port":80}],"bodyDigest":"` +
		refPlanDigest("server s1 10.0.0.1:80\noption x") + `","commentsDigest":"` + refPlanDigest("") + `","recordDigest":"`
	record += refPlanDigest(record+`","textDigest":""}`) + `","textDigest":"` + refPlanDigest(configuration[cut2:]) + `"}`
	text = `{"schemaVersion":1,"id":"","sections":[` + sections + `],"backends":{"be":` + record +
		`},"profiles":{"http":{"name":"http","bodyDigest":"` + refPlanDigest(body) + `"}},` +
		`"maps":{` + strings.Join(refMaps(files), ",") + `},"crtLists":{"ssl/list.txt":{"path":"ssl/list.txt","entries":[{"cert":"a.pem"}]}},"files":[` + strings.Join(rows, ",") + `]}`
	id = refPlanDigest(text)
	return strings.Replace(text, `"id":""`, `"id":"`+id+`"`, 1), id
}

// refMaps returns the plan.maps entries for the non-secret maps.
func refMaps(files []refFile) (maps []string) {
	for _, f := range files {
		if f.family != 1 {
			continue
		}
		var entries []string
		for line := range strings.Lines(f.content) {
			if key, value, ok := strings.Cut(strings.TrimSpace(line), " "); ok && key != "#" {
				entries = append(entries, fmt.Sprintf(`{"key":%q,"value":%q}`, key, value))
			}
		}
		text := fmt.Sprintf(`%q:{"path":%q,"ordered":false`, f.runtime, f.runtime)
		if entries != nil {
			text += `,"entries":[` + strings.Join(entries, ",") + "]"
		}
		maps = append(maps, text+"}")
	}
	return maps
}

const refBackends = `{"be":{"body":["server s1 10.0.0.1:80","option x"],"comments":null}}`

// refEvidence implements the encoding described in the package comment.
func refEvidence(configuration, planJSON string, files []refFile) string {
	var encoded []byte
	field := func(b string) {
		encoded = binary.BigEndian.AppendUint64(encoded, uint64(len(b)))
		encoded = append(encoded, b...)
	}
	number := func(n int) { field(string(binary.BigEndian.AppendUint64(nil, uint64(n)))) }
	content := func(b string) {
		sum := sha256.Sum256([]byte(b))
		number(len(b))
		field(string(sum[:]))
	}
	field("holdfast-evidence-v1")
	content(configuration)
	content(planJSON)
	number(len(files))
	for _, f := range files {
		field(string([]byte{byte(f.family)}))
		field(f.name)
		field(f.path)
		field(f.runtime)
		if f.reload {
			field("\x01")
		} else {
			field("\x00")
		}
		if f.seal() != "" {
			content(f.seal())
			continue
		}
		content(f.content)
	}
	return "sha256:" + refHex(string(encoded))
}

// refDescriptors returns the artifacts field of the outer layer.
func refDescriptors(files []refFile) string {
	rows := make([]string, 0, len(files))
	for _, f := range files {
		row := fmt.Sprintf(`{"Family":%d,"ReloadOnChange":%t,"Name":%q,"Path":%q,"RuntimePath":%q`, f.family, f.reload, f.name, f.path, f.runtime)
		if f.seal() != "" {
			row += `,"Seal":"` + f.seal() + `"`
		}
		rows = append(rows, row+"}")
	}
	if len(rows) == 0 {
		return "null"
	}
	return "[" + strings.Join(rows, ",") + "]"
}

// refPayload returns spec.retainedPlan. It omits the evidence field if evidence is empty.
func refPayload(planJSON, backends, descriptors, evidence string) string {
	inner := refPack(`{"plan":` + planJSON + `,"backends":` + backends + `}`)
	outer := `{"plan":"` + inner + `","artifacts":` + descriptors
	if evidence != "" {
		outer += `,"evidence":"` + evidence + `"`
	}
	return refPack(outer + "}")
}
