package docs

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// repository is the root directory of the repository.
var repository = os.DirFS("../..")

// sourceFile is a parsed Go file. Its path is relative to the repository.
type sourceFile struct {
	path string
	*ast.File
}

var parseSources = sync.OnceValues(func() ([]sourceFile, error) {
	var files []sourceFile
	for _, dir := range []string{"cmd", "internal", "pkg"} {
		err := fs.WalkDir(repository, dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			text, err := fs.ReadFile(repository, path)
			if err != nil {
				return err
			}
			parsed, err := parser.ParseFile(token.NewFileSet(), path, text, parser.ParseComments|parser.SkipObjectResolution)
			files = append(files, sourceFile{path, parsed})
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return files, nil
})

// sources returns the Go files of all binaries, without their tests.
func sources(t *testing.T) []sourceFile {
	t.Helper()
	files, err := parseSources()
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// stringLiteral returns the value of a string literal, or false for any other expression.
func stringLiteral(expr ast.Expr) (string, bool) {
	literal, ok := expr.(*ast.BasicLit)
	if !ok || literal.Kind != token.STRING {
		return "", false
	}
	value, err := strconv.Unquote(literal.Value)
	return value, err == nil
}

// lastName returns Name for the expressions Name and x.Name, and otherwise "".
func lastName(expr ast.Expr) string {
	switch expr := expr.(type) {
	case *ast.Ident:
		return expr.Name
	case *ast.SelectorExpr:
		return expr.Sel.Name
	}
	return ""
}
