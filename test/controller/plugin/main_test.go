// Package plugin tests the kubectl plugin's previews and rollbacks against complete controllers.
package plugin

import (
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/controllertest"
)

func TestMain(m *testing.M) { controllertest.Main(m) }
