# Build the site with "make docs", which collects the pages in docs_dir first.
site_name: Holdfast
site_description: An HAProxy ingress controller that keeps its last known good configuration
site_url: https://holdfast-project.github.io/holdfast/
docs_dir: ../../_output/docs/pages
site_dir: ../../_output/docs/site
hooks: [hooks.py]
extra_css: [assets/site.css]

extra:
  # With repo_url instead, the theme would call GitHub's API from the reader's browser.
  repository: &repository https://github.com/holdfast-project/holdfast

theme:
  name: material
  font: false # Web fonts would come from a CDN.
  icon:
    logo: material/anchor
  features: [content.code.copy, navigation.footer, navigation.sections, navigation.tabs, search.highlight]

markdown_extensions:
- pymdownx.highlight
- pymdownx.superfences:
    custom_fences:
    - name: mermaid
      class: mermaid
      format: !!python/name:pymdownx.superfences.fence_code_format
- toc:
    permalink: true
    # Generate the same anchors as GitHub.
    slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

nav:
- Home:
  - Overview: README.md
  - docs/choosing.md
  - docs/getting-started.md
  - examples/README.md
  - All pages: docs/README.md
- Concepts:
  - docs/concepts/checkpoints-and-intents.md
  - docs/concepts/queue.md
  - docs/concepts/canary.md
  - docs/concepts/recovery.md
  - docs/concepts/endpoints.md
  - docs/concepts/access.md
  - docs/concepts/strict-mode.md
  - docs/concepts/glossary.md
- Tasks:
  - Set up a fleet:
    - docs/tasks/install.md
    - docs/tasks/customize.md
    - docs/tasks/migrate-from-ingress-nginx.md
    - docs/tasks/expose.md
    - docs/tasks/custom-templates.md
    - docs/tasks/gitops.md
  - Serve an application:
    - docs/tasks/check-an-ingress.md
    - docs/tasks/tls.md
    - docs/tasks/authentication.md
    - docs/tasks/routing.md
    - docs/tasks/gateway-api.md
  - Operate it:
    - docs/tasks/emergency.md
    - docs/tasks/roll-back.md
    - docs/tasks/monitoring.md
    - docs/tasks/overload.md
    - docs/tasks/capacity.md
    - docs/tasks/upgrade.md
    - docs/tasks/backup-and-restore.md
    - docs/tasks/keys.md
    - docs/tasks/uninstall.md
  - Audit it:
    - docs/tasks/inspect-routes.md
    - docs/tasks/audit-a-fleet.md
    - docs/tasks/manage-the-change-log.md
    - docs/tasks/audit-haptic.md
- Troubleshooting:
  - docs/troubleshooting/README.md
  - docs/troubleshooting/controllers.md
  - docs/troubleshooting/alerts.md
  - docs/troubleshooting/reasons.md
- Reference:
  - API: docs/reference/api.md
  - docs/reference/conditions.md
  - docs/reference/cli.md
  - docs/reference/plugin-cases.md
  - docs/reference/served-routes.md
  - docs/reference/flags.md
  - docs/reference/metrics.md
  - docs/reference/chart-values.md
  - docs/reference/annotations.md
  - docs/reference/gateway-api.md
  - docs/reference/hosts.md
  - docs/reference/protected-paths.md
  - docs/reference/authentication.md
  - docs/reference/certificates.md
  - docs/reference/regular-expressions.md
  - docs/reference/snippets.md
  - docs/reference/http.md
  - docs/reference/responses.md
  - docs/reference/templating.md
  - docs/reference/limits.md
  - docs/reference/routing-limits.md
  - docs/reference/leader-election.md
  - docs/reference/outages.md
  - docs/reference/maturity.md
  - docs/design/performance.md
  - Helm chart: charts/holdfast/README.md
  - Built-in template: library/ingress/README.md
- Design:
  - ARCHITECTURE.md
  - docs/design/invariants.md
  - docs/design/threat-model.md
  - docs/design/checkpoints.md
  - docs/design/queue.md
  - docs/design/api-server.md
  - docs/design/agent.md
  - docs/design/gateway-api.md
  - docs/design/stored-format.md
  - docs/design/conformance.md
- Project:
  - ROADMAP.md
  - CONTRIBUTING.md
  - Development cluster: hack/devcluster/README.md
  - SECURITY.md
  - CHANGELOG.md
- Source code: *repository
