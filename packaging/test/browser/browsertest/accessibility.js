// The expression that Tab.AccessibilityViolations evaluates once axe-core is loaded.
(async () => {
  // An element's markup without its text: tags, classes, and which attributes and texts are empty.
  const shape = element => [element, ...element.querySelectorAll("*")].map(e => [
    e.tagName, e.childElementCount, !e.textContent.trim(),
    [...e.attributes].map(a => [a.name, /^(class|role|type)$/.test(a.name) ? a.value : !a.value]),
  ]).join();

  const repeatedRows = list => {
    const seen = new Set();
    return [...list.children].filter((row, index) => {
      const key = shape(row);
      const repeated = seen.has(key);
      seen.add(key);
      return repeated && index >= 10 && !row.contains(document.activeElement);
    });
  };

  // axe-core walks excluded and hidden elements too, so repeated rows leave the document while it runs.
  const removed = [...document.querySelectorAll("tbody, ul, ol")].flatMap(repeatedRows)
    .map(row => ({row, placeholder: new Comment()}));
  const scrolled = {left: scrollX, top: scrollY, behavior: "instant"};
  removed.forEach(({row, placeholder}) => row.replaceWith(placeholder));

  // With content-visibility: auto, rows outside the window have an estimated size, and seem to overlap.
  const fullLayout = new CSSStyleSheet();
  fullLayout.replaceSync("* { content-visibility: visible !important }");
  document.adoptedStyleSheets.push(fullLayout);

  // By default axe-core does not judge the contrast of a single character, such as a count.
  axe.configure({checks: [{
    id: "color-contrast", options: {...axe._audit.checks["color-contrast"].options, ignoreLength: true},
  }]});
  const {violations, incomplete} = await axe.run(document, {
    runOnly: ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa"],
    resultTypes: ["violations", "incomplete"],
    preload: false, // it would fetch style sheets and media
  });

  removed.forEach(({row, placeholder}) => placeholder.replaceWith(row));
  document.adoptedStyleSheets.pop();
  scrollTo(scrolled);

  const crashed = incomplete.find(rule => rule.error);
  if (crashed) throw new Error(`rule ${crashed.id}: ${crashed.error.message}`);

  const describe = (rules, wanted) => rules.flatMap(rule => rule.nodes.filter(wanted).map(node => {
    const cause = [...node.any, ...node.all, ...node.none].map(check => check.message).join("; ");
    return `${rule.id}: ${node.target} (${node.html}): ${cause}`.replace(/\s+/g, " ");
  }));
  return [
    ...describe(violations, node => node.impact == "serious" || node.impact == "critical"),
    // axe-core leaves text in its background's colour undecided, because it might be hidden on purpose.
    ...describe(incomplete, node => node.any.some(check => check.data?.messageKey == "equalRatio")),
  ];
})()
