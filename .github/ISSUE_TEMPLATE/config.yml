blank_issues_enabled: true
contact_links:
- name: Report a vulnerability
  url: https://github.com/holdfast-project/holdfast/blob/main/SECURITY.md
  about: Report it privately, as the security policy describes. Do not open a public issue.
- name: Troubleshooting
  url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/README.md
  about: Find the cause of a problem by its symptom.
