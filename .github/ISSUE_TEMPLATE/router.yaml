name: Problem with a router
description: A BGP or BFD session does not come up, or a router does not accept a route.
body:
  - type: markdown
    attributes:
      value: >
        The section "Report a problem with a router" in `docs/troubleshooting.md` shows how to get the logs of the
        BGP messages, and a capture.
  - type: input
    id: router
    attributes:
      label: Router
      description: The vendor, the model and the software version.
    validations:
      required: true
  - type: textarea
    id: problem
    attributes:
      label: What happens?
      description: >
        Include ironlb's version, the output of `ironlb bgp`, and what the router logs. Remove passwords from any
        configuration that you paste.
    validations:
      required: true
  - type: textarea
    id: report
    attributes:
      label: Report and capture (optional)
      description: >
        Attach the archive from `ironlb report`. **Read the report before you attach it**, because this issue is
        public, and the report has your names, addresses and AS numbers.
        **Never post a capture of a session with a password**, because anyone who has the capture can try to guess
        the password offline. Compress any other capture with gzip, so that GitHub accepts it.
