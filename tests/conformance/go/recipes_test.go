package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestTheRecipesOfTheManualCompile(t *testing.T) {
	squeeze := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	read := func(path string) string { return string(must(os.ReadFile(path))) }
	source := squeeze(read("recipes.go") + read("../../projects/go/shop.go") + read("../../projects/go/shop_test.go"))
	var pages string
	for _, page := range []string{"build/go", "build/processes", "build/testing", "build/steps", "build/outbox", "build/failures"} {
		pages += read("../../../docs/" + page + ".md")
	}
	blocks := strings.Split(pages, "```go\n")[1:]
	if len(blocks) == 0 {
		t.Error("the page has no recipe")
	}
	for _, block := range blocks {
		if recipe, _, _ := strings.Cut(block, "```"); !strings.Contains(source, squeeze(recipe)) {
			t.Errorf("neither recipes.go nor the example project has this recipe:\n%s", recipe)
		}
	}
	if output, err := exec.Command("go", "build", "-tags=recipes", "-o", os.DevNull).CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, output)
	}
}
