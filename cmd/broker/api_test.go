package broker

import (
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// released lists every exported name of this package. Programs that embed the broker depend on them, so a name is added or
// removed only on purpose, and a removal needs a step in the changelog.
const released = `
Broker Broker.Addresses Broker.AdminAddress Broker.Close Broker.ClusterID Broker.Expelled Broker.Healthy Broker.Impaired
Broker.AwaitTurn Broker.MQTT Broker.NodeID Broker.Ready Broker.Reread Broker.WriteMetricsTable
ErrRemoved IsMember Open OpenStore Program TierDirName
`

func TestExportedNamesAreTheReleasedOnes(t *testing.T) {
	want, got := strings.Fields(released), exportedNames(t)
	for _, name := range want {
		if !slices.Contains(got, name) {
			t.Errorf("%s is released: keep it, or name its replacement in the changelog", name)
		}
	}
	for _, name := range got {
		if !slices.Contains(want, name) {
			t.Errorf("%s is exported: unexport it, or add it to the released names on purpose", name)
		}
	}
}

func exportedNames(t *testing.T) (names []string) {
	paths, _ := filepath.Glob("*.go")
	for _, path := range paths {
		if built, _ := build.Default.MatchFile(".", path); !built || strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.FileExports(file)
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.File, *ast.GenDecl:
				return true
			case *ast.TypeSpec:
				names = append(names, n.Name.Name)
			case *ast.ValueSpec:
				for _, name := range n.Names {
					names = append(names, name.Name)
				}
			case *ast.FuncDecl:
				if name := qualifiedName(n); ast.IsExported(name) {
					names = append(names, name)
				}
			}
			return false
		})
	}
	return names
}

// qualifiedName returns Type.Method for a method and the plain name for a function.
func qualifiedName(f *ast.FuncDecl) string {
	if f.Recv == nil {
		return f.Name.Name
	}
	receiver := f.Recv.List[0].Type
	if pointer, ok := receiver.(*ast.StarExpr); ok {
		receiver = pointer.X
	}
	return receiver.(*ast.Ident).Name + "." + f.Name.Name
}

func TestEmbeddedBrokerLinksNoBenchmarkOrCommandLine(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps", ".").Output()
	if err != nil {
		t.Fatal(err)
	}
	for dependency := range strings.FieldsSeq(string(out)) {
		for _, banned := range []string{"millrace/bench", "millrace/cmd/cli", "millrace/test"} {
			if strings.HasPrefix(dependency+"/", banned+"/") {
				t.Errorf("the broker depends on %s", dependency)
			}
		}
	}
}
