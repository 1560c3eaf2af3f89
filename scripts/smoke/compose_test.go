package main

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/settkv/sett/test/check"
)

// Compose v2 builds all services at once, and two exports of one image collide. Compose 1.29 pulls the image of each
// service that comes before the builder, and only depends_on fixes that order.
func TestOneServiceBuildsTheImageBeforeOthersNeedIt(t *testing.T) {
	var file struct {
		Services map[string]struct {
			Image     string
			Build     map[string]any
			DependsOn map[string]any `yaml:"depends_on"`
		}
	}
	text, err := os.ReadFile("../../docker-compose.yml")
	check.Must(t, err)
	check.Must(t, yaml.Unmarshal(text, &file))

	var follows func(name string) bool
	follows = func(name string) bool {
		s := file.Services[name]
		return s.Build != nil || slices.ContainsFunc(slices.Collect(maps.Keys(s.DependsOn)), follows)
	}
	var builders []string
	for name, s := range file.Services {
		if s.Build != nil {
			builders = append(builders, name)
		}
		if strings.Contains(s.Image, "SETT_IMAGE") && !follows(name) {
			t.Errorf("the service %s does not depend on the one that builds its image", name)
		}
	}
	if len(builders) != 1 {
		t.Errorf("the services %v build an image, want one", builders)
	}
}
