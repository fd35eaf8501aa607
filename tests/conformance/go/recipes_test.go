package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestTheRecipesOfTheManualCompile(t *testing.T) {
	squeeze := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	source := squeeze(string(must(os.ReadFile("recipes.go"))))
	blocks := strings.Split(string(must(os.ReadFile("../../../docs/reference/go.md"))), "```go\n")[1:]
	if len(blocks) == 0 {
		t.Error("the page has no recipe")
	}
	for _, block := range blocks {
		if recipe, _, _ := strings.Cut(block, "```"); !strings.Contains(source, squeeze(recipe)) {
			t.Errorf("recipes.go lacks this recipe:\n%s", recipe)
		}
	}
	if output, err := exec.Command("go", "build", "-tags=recipes", "-o", os.DevNull).CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, output)
	}
}
