package docs

import (
	"fmt"
	"io/fs"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

// repositoryURL is the prefix of absolute links into this repository. Alerts and the chart need
// such links, because they are read outside of a checkout.
const repositoryURL = "https://github.com/holdfast-project/holdfast/blob/main/"

// TestLinks_Resolve checks the links in all Markdown files, and the pages of the documentation that
// code, manifests and scripts mention. It does not check links to other sites.
func TestLinks_Resolve(t *testing.T) {
	broken, checked := brokenLinks(t, repository)
	for _, problem := range broken {
		t.Error(problem)
	}
	if checked < 100 {
		t.Errorf("only %d links were found", checked)
	}
}

func TestLinks_FindsBrokenLinks(t *testing.T) {
	files := fstest.MapFS{}
	for name, text := range map[string]string{
		"docs/a.md": "# The `--wait` flag, [again](#twice-1)\n## Twice\n## Twice\n```sh\n# comment\n[code](none.md)\n```\n<a id=\"old\"></a>\n",
		"README.md": "[ok](docs/a.md#the---wait-flag-again) [ok](docs/a.md#old \"title\") [ok](docs) [ok](https://example.com/docs/x.md) `[code](none.md)`\n" +
			"[two\nlines](docs/b.md) [`code`](docs/a.md#comment)\n" +
			"![image](a.png) <img src=\"b.png\"> [self](#none) [outside](../README.md)\n" +
			"[reference]: docs/c.md\n",
		"main.go":    "// See docs/a.md#twice and ../../docs/d.md.\n",
		"rules.yaml": "url: " + repositoryURL + "docs/a.md#thrice\nother: https://example.com/docs/x.md\n",
	} {
		files[name] = &fstest.MapFile{Data: []byte(text)}
	}
	want := []string{
		"README.md:3: docs/b.md does not exist",
		"README.md:3: docs/a.md has no heading for #comment",
		"README.md:4: a.png does not exist",
		"README.md:4: b.png does not exist",
		"README.md:4: README.md has no heading for #none",
		"README.md:4: ../README.md does not exist",
		"README.md:5: docs/c.md does not exist",
		"main.go:1: docs/d.md does not exist",
		"rules.yaml:1: docs/a.md has no heading for #thrice",
	}
	got, _ := brokenLinks(t, files)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("broken links (-want +got):\n%s", diff)
	}
}

var (
	// skippedPaths are build outputs, and this file because of its examples.
	skippedPaths = []string{".git", ".demo", "_output", "bin", "test/docs/links_test.go"}
	// mentionExtensions are those of the files that are searched for paths of pages.
	mentionExtensions = []string{"", ".go", ".golden", ".html", ".json", ".mk", ".py", ".sh", ".tmpl", ".tpl", ".txt", ".yaml", ".yml"}

	markdownLink = regexp.MustCompile(`(?m)\]\(<?([^)\s>]+)|^\[[^\]^]+\]: +(\S+)|\b(?:href|src)="([^"]+)"`)
	pageMention  = regexp.MustCompile(`(?m)(?:^|[^\w/-]|\.\./|` + regexp.QuoteMeta(repositoryURL) + `)(docs/[\w/-]+\.md(?:#[\w-]+)?)`)
	inlineCode   = regexp.MustCompile("`[^`\n]*`")
)

// brokenLinks describes each link whose target does not exist, and counts the links it checked.
func brokenLinks(t *testing.T, files fs.FS) (broken []string, checked int) {
	t.Helper()
	texts := map[string]string{}
	var names []string
	err := fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		skipped := slices.Contains(skippedPaths, name)
		switch {
		case err != nil:
			return err
		case skipped && entry.IsDir():
			return fs.SkipDir
		case skipped || !entry.Type().IsRegular() || path.Ext(name) != ".md" && !slices.Contains(mentionExtensions, path.Ext(name)):
			return nil
		}
		text, err := fs.ReadFile(files, name)
		texts[name] = string(text)
		names = append(names, name)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	anchors := map[string][]string{}
	for _, name := range names {
		for _, link := range linksOf(name, texts[name]) {
			checked++
			if _, err := fs.Stat(files, link.file); err != nil {
				broken = append(broken, fmt.Sprintf("%s:%d: %s does not exist", name, link.line, link.file))
				continue
			}
			if link.anchor == "" || path.Ext(link.file) != ".md" {
				continue
			}
			if anchors[link.file] == nil {
				anchors[link.file] = anchorsOf(texts[link.file])
			}
			if !slices.Contains(anchors[link.file], link.anchor) {
				broken = append(broken, fmt.Sprintf("%s:%d: %s has no heading for #%s", name, link.line, link.file, link.anchor))
			}
		}
	}
	return broken, checked
}

// documentLink is a reference to a file, whose path is relative to the repository.
type documentLink struct {
	line         int
	file, anchor string
}

// linksOf returns the links into the repository that the named file contains.
func linksOf(name, text string) []documentLink {
	pattern := pageMention
	dir := "."
	if path.Ext(name) == ".md" {
		pattern = markdownLink
		dir = path.Dir(name)
		text = inlineCode.ReplaceAllString(withoutCodeBlocks(text), "")
	}
	var links []documentLink
	for i, line := range strings.Split(text, "\n") {
		if pattern == pageMention && !strings.Contains(line, "docs/") {
			continue // much faster than the regular expression
		}
		for _, match := range pattern.FindAllStringSubmatch(line, -1) {
			target := strings.Join(match[1:], "")
			if rest, ok := strings.CutPrefix(target, repositoryURL); ok {
				target = "/" + rest
			}
			link := documentLink{line: i + 1}
			switch parsed, err := url.Parse(target); {
			case err != nil:
				link.file = target
			case parsed.IsAbs():
				continue
			case parsed.Path == "":
				link.file = name
				link.anchor = parsed.Fragment
			case path.IsAbs(parsed.Path):
				link.file = path.Join(".", parsed.Path)
				link.anchor = parsed.Fragment
			default:
				link.file = path.Join(dir, parsed.Path)
				link.anchor = parsed.Fragment
			}
			links = append(links, link)
		}
	}
	return links
}

// withoutCodeBlocks replaces the lines of fenced code blocks with empty lines.
func withoutCodeBlocks(text string) string {
	lines := strings.Split(text, "\n")
	inBlock := false
	for i, line := range lines {
		isFence := strings.HasPrefix(strings.TrimSpace(line), "```")
		if isFence {
			inBlock = !inBlock
		}
		if isFence || inBlock {
			lines[i] = ""
		}
	}
	return strings.Join(lines, "\n")
}

var (
	markdownHeading = regexp.MustCompile(`(?m)^#{1,6} +(.*\S)`)
	htmlAnchor      = regexp.MustCompile(`<a (?:id|name)="([^"]+)"`)
	// notInAnchor matches the targets of links, and punctuation.
	notInAnchor = regexp.MustCompile(`\]\([^)]*\)|[^\pL\pN_ -]`)
)

// anchorsOf returns the anchors that GitHub generates for a Markdown page.
func anchorsOf(text string) []string {
	text = withoutCodeBlocks(text)
	var anchors []string
	seen := map[string]int{}
	for _, match := range markdownHeading.FindAllStringSubmatch(text, -1) {
		anchor := strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(match[1]), ""), " ", "-")
		seen[anchor]++
		if seen[anchor] > 1 {
			anchor = fmt.Sprintf("%s-%d", anchor, seen[anchor]-1)
		}
		anchors = append(anchors, anchor)
	}
	for _, match := range htmlAnchor.FindAllStringSubmatch(text, -1) {
		anchors = append(anchors, match[1])
	}
	return anchors
}
